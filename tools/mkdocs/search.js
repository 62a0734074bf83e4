// The site's search, which runs in a web worker. search.py puts lunr, SYNONYMS and TOPICS in front of it.
//
// It ranks with BM25 over stemmed words, and adds three scores: of the whole page, of its best section, and of its title
// with its line in the index. For a question, guides rank above the reference and the internals. For a name such as
// --max-wait-secs, the reference loses nothing.

const [SETUP, READY, QUERY, RESULT] = [0, 1, 2, 3]; // the messages of Material for MkDocs
const SATURATION = 1.2, LENGTH_EFFECT = 0.6; // k1 and b of BM25
const TITLE_WEIGHT = 4, TOPIC_SHARE = 0.7, SYNONYM_SHARE = 0.8, PAIR_SHARE = 0.3;
const PAGES_MAX = 20, SECTIONS_MAX = 5, COMPLETIONS_MAX = 20, EXCERPT_WORDS = 40;
// The first row that matches a page's address gives its weight.
const WEIGHTS = [
  [/^index\.html/, 0.3],
  [/^repository\/(index|ARCHITECTURE|CONTRIBUTING|SECURITY)\.html/, 0.85],
  [/^(repository|internals\/decisions)\//, 0.45],
  [/^reference\//, 0.7],
  [/^internals\//, 0.75],
  [/^/, 1],
];
const WORD = /[a-z0-9]+(?:(?:[-_./]|::)[a-z0-9]+)*/g;

const FILLERS = `another configure configured getting happen happens itself many much need one others please possible show shows
  thing use using want way`.split(/\s+/);

// A word without a stem is ignored. The stemmer would take "https" for a plural.
const stems = new Map([['https', 'https'], ...FILLERS.map((word) => [word, undefined])]);
const stem = (word) => {
  if (!stems.has(word)) stems.set(word, lunr.stopWordFilter(word) && lunr.stemmer(new lunr.Token(word)).toString());
  return stems.get(word);
};

// A name such as gv_requests_total counts as itself, and as each of its words.
const termsOf = (text) => (text.toLowerCase().match(WORD) ?? []).flatMap((word) => {
  const parts = word.split(/[^a-z0-9]+/);
  return [...(parts.length > 1 ? [word] : []), ...parts.map(stem).filter(Boolean)];
});

const pairsOf = (terms) => terms.slice(1).map((term, at) => `${terms[at]} ${term}`);
const withPairs = (terms) => [...terms, ...pairsOf(terms)];

// Entities stay, so the result is still safe as HTML.
const withoutTags = (html) => html.replace(/<\/?(code|em|strong)>/g, '').replace(/<[^>]*>/g, ' ');

class Collection {
  #postings = new Map(); // by term, its weighted frequency in each entry

  // Each entry has a title and a text.
  constructor(entries, textOf = (entry) => entry.text) {
    this.size = entries.length;
    const texts = entries.map((entry) => termsOf(textOf(entry).replace(/&#?\w+;/g, ' ')));
    const meanLength = texts.reduce((sum, terms) => sum + terms.length, 0) / entries.length;
    entries.forEach((entry, at) => {
      const weight = 1 / (1 - LENGTH_EFFECT + LENGTH_EFFECT * texts[at].length / meanLength);
      for (const term of withPairs(texts[at])) this.#add(term, entry, weight);
      for (const term of new Set(withPairs(termsOf(entry.title)))) this.#add(term, entry, TITLE_WEIGHT);
    });
  }

  #add(term, entry, weight) {
    if (!this.#postings.has(term)) this.#postings.set(term, new Map());
    const frequencies = this.#postings.get(term);
    frequencies.set(entry, (frequencies.get(entry) ?? 0) + weight);
  }

  has(term) { return this.#postings.has(term); }

  completions(start) { return [...this.#postings.keys()].filter((term) => term.startsWith(start) && !term.includes(' ')); }

  rarity(term) {
    const count = this.#postings.get(term)?.size ?? 0;
    return Math.log(1 + (this.size - count + 0.5) / (count + 0.5));
  }

  // Each word of a query has several readings, of which an entry's best one counts.
  scores(query) {
    const scores = new Map();
    for (const readings of query) {
      const best = new Map();
      for (const { term, weight } of readings) {
        for (const [entry, frequency] of this.#postings.get(term) ?? []) {
          best.set(entry, Math.max(best.get(entry) ?? 0, weight * frequency / (frequency + SATURATION)));
        }
      }
      for (const [entry, score] of best) scores.set(entry, (scores.get(entry) ?? 0) + score);
    }
    return scores;
  }
}

const GROUPS = SYNONYMS.map((group) => group.map(termsOf).filter((terms) => terms.length > 0));
let pages, titles, sections;

const setUp = (documents) => {
  const byAddress = new Map();
  const entries = documents.map(({ location, title, text }) => {
    const address = location.split('#')[0];
    if (!byAddress.has(address)) byAddress.set(address, { address, title: `${title} ${TOPICS[address] ?? ''}`, text: '', sections: [] });
    const page = byAddress.get(address);
    const section = { location, title: withoutTags(title), text: withoutTags(text) };
    page.text += ` ${section.title} ${section.text}`;
    page.sections.push(section);
    return section;
  });
  sections = new Collection(entries);
  pages = new Collection([...byAddress.values()]);
  titles = new Collection([...byAddress.values()], () => '');
};

// The synonyms of the word at `at`, which may be a part of a phrase. A long phrase is known by its last pair of words.
const synonymsOf = (words, at) => GROUPS.flatMap((group) => {
  const said = group.find((terms) => terms.some((_, offset) => terms.every((term, i) => words[at - offset + i] === term)));
  return said ? group.filter((terms) => terms !== said).map((terms) => terms.slice(-2).join(' ')) : [];
}).filter((term) => sections.has(term));

// The readings of each word are itself, its synonyms, and the completions of a last word that is still being typed.
// Each pair of neighbors counts as a further word.
const parse = (text) => {
  const words = termsOf(text);
  const plain = (term, share = 1) => ({ term, weight: share * sections.rarity(term) });
  const query = words.map((word, at) => {
    // A word that the manual seldom uses is no better a clue for that, if the manual has a common one for the same thing.
    const synonyms = synonymsOf(words, at), own = sections.rarity(word);
    const weight = (own + Math.min(own, ...synonyms.map((term) => sections.rarity(term)))) / 2;
    return [{ term: word, weight }, ...synonyms.map((term) => ({ term, weight: SYNONYM_SHARE * Math.min(weight, sections.rarity(term)) }))];
  });
  const last = text.toLowerCase().match(WORD)?.at(-1);
  if (words.length > 0 && !sections.has(stem(last) ?? last) && !sections.has(last)) {
    const completions = sections.completions(last).sort((a, b) => a.length - b.length).slice(0, COMPLETIONS_MAX);
    query.at(-1).push(...completions.map((term) => plain(term)));
  }
  return [...query, ...pairsOf(words).map((pair) => [plain(pair, PAIR_SHARE)])];
};

// A section as the theme shows it: the passage with the most matches, which are marked.
const present = (section, score, wanted) => {
  const isWanted = (word) => termsOf(word).some((term) => wanted.has(term));
  const marked = (words) => words.map((word) => (isWanted(word) ? `<mark>${word}</mark>` : word)).join(' ');
  const words = section.text.split(/\s+/).filter(Boolean);
  const worth = words.map((word) => termsOf(word).reduce((sum, term) => sum + (wanted.has(term) ? sections.rarity(term) : 0), 0));
  const worthFrom = (at) => worth.slice(at, at + EXCERPT_WORDS * 0.75).reduce((sum, value) => sum + value, 0);
  const best = worth.reduce((found, value, at) => (value > 0 && (found < 0 || worthFrom(at) > worthFrom(found)) ? at : found), -1);
  const start = Math.max(0, best - EXCERPT_WORDS * 0.25), end = start + EXCERPT_WORDS;
  const text = `${start > 0 ? '… ' : ''}${marked(words.slice(start, end))}${end < words.length ? ' …' : ''}`;
  return { location: section.location, title: marked(section.title.split(' ')), text, score, terms: {} };
};

const search = (text) => {
  const query = parse(text);
  const isName = /^\S*[-_/]\S*$/.test(text.trim());
  const ofSections = sections.scores(query);
  const ofTitles = titles.scores(query);
  const wanted = new Set(query.flat().map(({ term }) => term));
  const ranked = [...pages.scores(query)].map(([page, score]) => {
    const found = page.sections.filter((section) => ofSections.has(section)).sort((a, b) => ofSections.get(b) - ofSections.get(a));
    const weight = isName && page.address.startsWith('reference/') ? 1 : WEIGHTS.find(([start]) => start.test(page.address))[1];
    return { page, found, score: weight * (score + TOPIC_SHARE * (ofTitles.get(page) ?? 0) + (ofSections.get(found[0]) ?? 0)) };
  }).sort((a, b) => b.score - a.score);
  // The theme wants the page's own entry in each group, and folds the sections that score below the first.
  return ranked.slice(0, PAGES_MAX).map(({ page, found }) => [...new Set([...found.slice(0, SECTIONS_MAX), page.sections[0]])]
    .map((section) => present(section, ofSections.get(section) ?? 0, wanted)));
};

addEventListener('message', ({ data: { type, data } }) => {
  if (type === SETUP) {
    setUp(data.docs);
    postMessage({ type: READY });
  } else if (type === QUERY) {
    postMessage({ type: RESULT, data: { items: search(data) } });
  }
});
