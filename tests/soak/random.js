// Random choices that follow from a seed.
import { createHash } from 'node:crypto';

// Each list of `names`, such as a seed and the number of a request, gives a sequence of its own. So what one client or
// fault draws does not depend on how far the others have come.
export const randomOf = (...names) => {
  let state = createHash('sha256').update(names.join('/')).digest().readUInt32LE();
  const fraction = () => {
    state = (state + 0x9e3779b9) >>> 0;
    let mixed = Math.imul(state ^ (state >>> 16), 0x85ebca6b);
    mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35);
    return ((mixed ^ (mixed >>> 16)) >>> 0) / 2 ** 32;
  };
  const between = (least, most) => least + Math.floor(fraction() * (most - least + 1));
  return {
    between,
    chance: (share) => fraction() < share,
    oneOf: (list) => list[between(0, list.length - 1)],
    shuffled: (list) => list.map((item) => [fraction(), item]).sort(([a], [b]) => a - b).map(([, item]) => item),
    // The name of a row of `table`, as often as its `weight` says.
    nameIn(table) {
      const rows = Object.entries(table);
      let rest = fraction() * rows.reduce((sum, [, row]) => sum + row.weight, 0);
      return rows.find(([, row]) => (rest -= row.weight) < 0)[0];
    },
  };
};

// Words of three letters. With its space each is one token and four bytes, which is usual for English.
const WORDS = 'the old oak has one red fox and two cubs who dig for its nut but not yet far off our own hut'
  .split(' ').filter((word) => word.length === 3);

export const wordsOf = (random, count) => Array.from({ length: count }, () => random.oneOf(WORDS)).join(' ');
