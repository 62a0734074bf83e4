// Sessions of coding agents in each API, with the habits by which real clients lose their cache.
import { createHash } from 'node:crypto';

// Text that no other seed gives.
export const prose = (seed, bytes) =>
  createHash('shake128', { outputLength: Math.ceil(bytes / 2) }).update(`${seed}`).digest('hex').slice(0, bytes);

const schema = { type: 'object', properties: {} };

// The body for `system`, `tools`, the user's `task`, and `steps`, each a call of a tool with its result.
export const BODIES = {
  '/v1/chat/completions': ({ system, tools, task, steps, effort }) => ({
    max_tokens: 2,
    reasoning_effort: effort,
    messages: [{ role: 'system', content: system }, { role: 'user', content: task }, ...steps.flatMap(({ id, result }) => [
      { role: 'assistant', content: null, tool_calls: [{ id, type: 'function', function: { name: 'tool0', arguments: '{}' } }] },
      { role: 'tool', tool_call_id: id, content: result }])],
    tools: tools.map((tool) => ({ type: 'function', function: { ...tool, parameters: schema } })),
  }),
  '/v1/messages': ({ system, tools, task, steps, effort }) => ({
    max_tokens: 2,
    output_config: effort && { effort },
    messages: [{ role: 'user', content: task }, ...steps.flatMap(({ id, result }) => [
      { role: 'assistant', content: [{ type: 'tool_use', id, name: 'tool0', input: {} }] },
      { role: 'user', content: [{ type: 'tool_result', tool_use_id: id, content: result }] }])],
    system,
    tools: tools.map((tool) => ({ ...tool, input_schema: schema })),
  }),
  '/v1/responses': ({ system, tools, task, steps, effort }) => ({
    max_output_tokens: 2,
    store: false,
    reasoning: effort && { effort },
    instructions: system,
    tools: tools.map((tool) => ({ type: 'function', ...tool, parameters: schema })),
    input: [{ role: 'user', content: task }, ...steps.flatMap(({ id, result }) => [
      { type: 'reasoning', summary: [] },
      { type: 'function_call', call_id: id, name: 'tool0', arguments: '{}' },
      { type: 'function_call_output', call_id: id, output: result }])],
  }),
};

// The same as text, which a client has put through the chat template itself.
export const rendered = ({ system, task, steps }) => `<|im_start|>system\n${system}<|im_end|>\n` +
  [task, ...steps.map(({ result }) => result)].map((text) => `<|im_start|>user\n${text}<|im_end|>\n<|im_start|>assistant\n`)
    .join('Done.<|im_end|>\n');

// The dialog of a well-behaved session at `turn`, from 0. Its parts have multiples of `unit` bytes.
export const dialogOf = (seed, turn, unit) => ({
  system: prose(`${seed} system`, 4 * unit),
  tools: Array.from({ length: 8 }, (_, i) => ({ name: `tool${i}`, description: prose(`${seed} tool ${i}`, unit / 4) })),
  task: prose(`${seed} task`, unit),
  steps: Array.from({ length: turn }, (_, i) => ({ id: `call_${i}`, result: prose(`${seed} step ${i}`, unit) })),
});

const clock = (turn) => `It is 10:0${turn}. `;
const rotated = (list, by) => [...list.slice(by), ...list.slice(0, by)];

// For each habit: the cause that it has, and what it changes of the dialog at a turn.
export const HABITS = {
  none: [null, () => ({})],
  noneWithExamples: [null, ({ task }, turn) =>
    ({ steps: ['example', `document ${turn}`, `question ${turn}`].map((id) => ({ id, result: prose(id + task, task.length) })) })],
  noneWithSaltOfUser: [null, ({ task }, turn) => ({ salt: `user ${turn}`, task: task + turn, steps: [] })],
  timeFirst: ['changed_system', ({ system }, turn) => ({ system: clock(turn) + system })],
  timeLast: ['changed_system', ({ system }, turn) => ({ system: system + clock(turn) })],
  timeWithoutSession: ['changed_system', ({ system, task }, turn) => ({ system: clock(turn) + system, task: turn + task + turn, steps: [] })],
  timeInOneChat: ['changed_system', ({ task }, turn) => ({ system: clock(turn), steps: [{ id: 'call', result: `${task}.` }] })],
  shuffledTools: ['changed_tools', ({ tools }, turn) => ({ tools: rotated(tools, turn) })],
  twoOrdersOfTools: ['changed_tools', ({ tools }, turn) => ({ tools: rotated(tools, turn % 2) })],
  addedTools: ['changed_tools', ({ tools }, turn) => ({ tools: tools.slice(0, turn + 1) })],
  effort: ['changed_options', (_, turn) => ({ effort: turn < 4 ? 'low' : 'high' })],
  salt: ['changed_salt', (_, turn) => ({ salt: `salt ${turn}` })],
  slidingWindow: ['changed_message', ({ steps }) => ({ steps: steps.slice(-3) })],
  clearedResults: ['changed_message', ({ steps }) =>
    ({ steps: steps.map((step, i) => (i + 3 < steps.length ? { ...step, result: 'cleared' } : step)) })],
  summaryAndLastSteps: ['changed_message', ({ system, steps }, turn) =>
    (turn < 5 ? {} : { task: `Summary: ${system}`, steps: steps.slice(3) })],
  summaryWithHeader: ['changed_message', ({ system, steps }, turn) =>
    ({ headers: { 'x-session-id': 'one' }, ...(turn < 5 ? {} : { task: `Summary: ${system}`, steps: steps.slice(5) }) })],
};
