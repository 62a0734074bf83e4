// Above 32 nodes, a node has sessions only with about ten neighbours, which relay. All that nodes share
// (shared_state.js) crosses old relays between new nodes, and new relays between old nodes.
//
// The names of the nodes decide who is whose neighbour. Here one new node has only old neighbours, and one old node only
// new ones, so whatever these two tell or hear has passed a relay of the other kind.
import { test } from 'node:test';
import { inMesh, needsRelease, startEngine, startNode } from './cluster.js';
import { KEY } from './releases.js';
import { TODAY, awaitServing, beginReports, expectQuiet, expectRecords, flagsOf, prepareState, programsOf, runStages,
  writeRecords } from './shared_state.js';
import { readUntil } from './until.js';
import { SHARING, awaitMembers, read } from './views.js';

const COUNT = 36;
const AMONG_OLD = { number: 35, neighbours: [0, 2, 3, 6, 10, 17, 26, 30, 31, 34] };
const AMONG_NEW = { number: 4, neighbours: [5, 8, 14, 15, 19, 21, 22, 23, 32, 33] };
const ROUNDS = 4;

const nameOf = (number) => `node-${number}`;

const relay = async (t, release) => {
  const [state, engine] = await Promise.all([prepareState(t, ROUNDS), startEngine(t, '--speed', '0')]);
  const nodes = [];
  const members = () => nodes.filter(Boolean);
  const start = async (number, version, seed) => {
    const node = await startNode(t, { ...SHARING, programs: programsOf(version) }, ...inMesh(nameOf(number), seed), '--api-key', KEY,
      '--worker-urls', engine.url, ...flagsOf(state));
    nodes[number] = await awaitServing(node, version);
  };
  // Sessions that nobody needs are closed after some seconds.
  const awaitNeighbours = ({ number, neighbours }) => readUntil(
    async () => (await read(nodes[number], 'nodes', KEY)).nodes.filter(({ connected }) => connected).map(({ name }) => name).sort(),
    (names) => `${names}` === `${neighbours.map(nameOf).sort()}`);
  // Reading reports is costly, so only these two do, and one more node of each version.
  const others = () => members().filter((node) => ![AMONG_OLD, AMONG_NEW].some(({ number }) => node === nodes[number]));
  const readers = () => [nodes[AMONG_OLD.number], nodes[AMONG_NEW.number], ...new Map(others().map((node) => [node.version, node])).values()];
  const write = async (node) => {
    await writeRecords(state, node);
    await expectRecords(state, members());
  };
  const tell = async ({ number }) => {
    await write(nodes[number]);
    await (await beginReports(state, nodes[number]))(members(), readers());
  };

  // They start one after the other, since a crowd that joins at once costs more CPU time.
  for (let number = 0; number < COUNT; number++) {
    const place = AMONG_OLD.neighbours.indexOf(number);
    if (number !== AMONG_OLD.number && number !== AMONG_NEW.number) await start(number, place < 0 ? TODAY : release, nodes[0]);
  }
  await awaitMembers(members());
  await Promise.all(members().map((node) => node.logged(/mesh.relays/)));
  const [old, today] = [AMONG_OLD, AMONG_NEW].map(({ neighbours }) => nodes[neighbours[0]]);

  await runStages(t, [
    ['nodes that join late get all from neighbours of the other kind', async () => {
      await write(old);
      await write(today);
      const expectReports = await beginReports(state, today);
      await Promise.all([start(AMONG_OLD.number, TODAY, old), start(AMONG_NEW.number, release, today)]);
      await awaitMembers(members());
      await Promise.all([AMONG_OLD, AMONG_NEW].map(awaitNeighbours));
      await expectReports(members(), readers());
      await expectRecords(state, members());
    }],
    ['a new node reaches all through old relays', () => tell(AMONG_OLD)],
    ['an old node reaches all through new relays', () => tell(AMONG_NEW)],
    ['the mesh becomes quiet', () => expectQuiet(members())]]);
};

test('a mesh of 36 nodes with relays of 0.7.0', needsRelease('0.7.0'), (t) => relay(t, '0.7.0'));
