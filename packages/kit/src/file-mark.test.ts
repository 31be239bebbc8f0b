import { mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { onceForEach } from './file-mark';

let directory: string;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-mark-'));
});
afterAll(() => rm(directory, { recursive: true, force: true }));

describe('what is found out about a file', () => {
  it('is asked for again only when another file lies there', async () => {
    const file = join(directory, 'program');
    const asked: string[] = [];
    const find = onceForEach(async (path: string) => {
      asked.push(path);
      return readFile(path, 'utf8');
    });
    await expect(find(file)).rejects.toThrow('ENOENT');
    await writeFile(file, 'one');
    expect([await find(file), await find(file)]).toEqual(['one', 'one']);
    expect(asked).toHaveLength(2);
    // Of the same size, put in its place as packages do.
    await writeFile(`${file}.new`, 'two');
    await rename(`${file}.new`, file);
    expect(await find(file)).toBe('two');
  });
});
