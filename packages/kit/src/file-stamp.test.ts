import { mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { memoizeByFile } from './file-stamp';

let directory: string;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-mark-'));
});
afterAll(() => rm(directory, { recursive: true, force: true }));

describe('memoizeByFile', () => {
  it('recomputes the result only when the file has changed', async () => {
    const file = join(directory, 'program');
    const calls: string[] = [];
    const readCached = memoizeByFile(async (path: string) => {
      calls.push(path);
      return readFile(path, 'utf8');
    });
    await expect(readCached(file)).rejects.toThrow('ENOENT');
    await writeFile(file, 'one');
    expect([await readCached(file), await readCached(file)]).toEqual(['one', 'one']);
    expect(calls).toHaveLength(2);
    // Replace the file by renaming another file of the same size, as package managers do.
    await writeFile(`${file}.new`, 'two');
    await rename(`${file}.new`, file);
    expect(await readCached(file)).toBe('two');
  });
});
