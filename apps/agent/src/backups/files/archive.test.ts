import { execFileSync } from 'node:child_process';
import { buffer } from 'node:stream/consumers';
import { describe, expect, it } from 'vitest';
import { writeArchive } from './archive';
import type { GuestEntry, GuestFiles } from './guest-files';
import { parseGuestPath, toPrintable } from './guest-names';

const { signal } = new AbortController();
const entry = (name: string, fields: Partial<GuestEntry> = {}): GuestEntry => ({
  ...{ name, type: 'file', mode: 0o640, uid: 1_000, gid: 3_000_000 },
  ...{ sizeBytes: 0, modifiedSeconds: 86_400, linkTarget: null, ...fields },
});

/** Every directory has these entries, and each file consists of the letter "a". */
const archive = (entries: GuestEntry[]): Promise<Buffer> => {
  const files: GuestFiles = {
    listFileSystems: () => [],
    stat: async () => entry('', { type: 'directory' }),
    listNames: async () => ({ text: entries.map(({ name }) => `${name}\0`).join(''), count: entries.length }),
    describe: async (_path, names) => entries.filter(({ name }) => names.includes(name)),
    read: async function* (_path, sizeBytes) {
      yield Buffer.alloc(sizeBytes, 'a');
    },
  };
  return buffer(writeArchive(files, ['disk0', 'srv', 'www'], signal));
};

describe('the archive of a directory', () => {
  it('keeps owners, long and binary names, and symbolic links, and omits special files', async () => {
    const long = 'n'.repeat(200);
    const input = await archive([
      entry('caf\xe9', { sizeBytes: 513 }),
      entry('fifo', { type: 'special' }),
      entry('link', { type: 'symlink', linkTarget: `/${long}` }),
      entry(long, { sizeBytes: 512 }),
    ]);
    const tar = (...args: string[]) => execFileSync('tar', args, { input, encoding: 'utf8' });
    expect(tar('-tv', '--numeric-owner', '--utc').replaceAll(/ +/g, ' ').trim().split('\n')).toEqual([
      'drw-r----- 1000/3000000 0 1970-01-02 00:00 www/',
      '-rw-r----- 1000/3000000 513 1970-01-02 00:00 www/caf\\351',
      `lrw-r----- 1000/3000000 0 1970-01-02 00:00 www/link -> /${long}`,
      `-rw-r----- 1000/3000000 512 1970-01-02 00:00 www/${long}`,
    ]);
    expect(tar('-xO')).toBe('a'.repeat(1_025));
  });

  it.each([
    ['an unreadable entry', entry('lost', { type: 'unreadable' })],
    ['a directory that contains itself', entry('loop', { type: 'directory' })],
  ])('fails instead of omitting %s', async (_title, child) => {
    await expect(archive([child])).rejects.toMatchObject({ code: 'FILE_SYSTEM_UNREADABLE' });
  });
});

describe("a guest's file names", () => {
  it.each([
    ['caf\xc3\xa9 1', 'café 1'],
    ['caf\xe9', 'caf\\xe9'],
    ['a\x1b[2J\n', 'a\\x1b[2J\\x0a'],
    ['a\\x2db', 'a\\x5cx2db'],
    ['\xe2\x80\xaetxt', '\\xe2\\x80\\xaetxt'],
  ])('are printable and reversible: %j', (name, printable) => {
    expect(toPrintable(name)).toBe(printable);
    expect(parseGuestPath(`/disk0/${printable}/`)).toEqual(['disk0', name]);
  });

  it.each(['/disk0/..', '/disk0/\\x2e\\x2e', '/disk0/a\\x2fb', '/disk0/a\\x00'])('cannot form the path %s', (path) => {
    expect(() => parseGuestPath(path)).toThrow('must consist of file names');
  });
});
