// What the example of Vercel's AI SDK in docs/serve/coding-agents.md expects. The suite appends that example to this file.
import { appendFileSync, readFileSync } from 'node:fs';
import { tool } from 'ai';
import { z } from 'zod';

const task = process.argv[2];
const tools = {
  read_file: tool({
    description: 'Return the text of a file.',
    inputSchema: z.object({ path: z.string() }),
    execute: ({ path }) => readFileSync(path, 'utf8'),
  }),
  write_file: tool({
    description: 'Add text to the end of a file.', // a call that is run twice shows in the file
    inputSchema: z.object({ path: z.string(), content: z.string() }),
    execute: ({ path, content }) => {
      appendFileSync(path, content);
      return 'written';
    },
  }),
};

// Only the message, since an error also has the body of the answer, which its user is not shown.
process.on('uncaughtException', (error) => {
  console.log(`failed: ${error.message}`);
  process.exit(1);
});
