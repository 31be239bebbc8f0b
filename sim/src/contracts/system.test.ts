import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'vitest';
import { systemContract } from './system';

describe('real Node.js on Linux', () => {
  for (const [title, run] of Object.entries(systemContract))
    it(title, async () => {
      const directory = await mkdtemp(join(tmpdir(), 'quorate-contract-'));
      await run(directory).finally(() => rm(directory, { recursive: true, force: true }));
    });
});
