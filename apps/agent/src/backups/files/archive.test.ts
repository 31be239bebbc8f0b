import { execFileSync } from 'node:child_process';
import {
  closeSync,
  ftruncateSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readSync,
  rmSync,
  statSync,
  writeSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import type { Guestfsd } from '@quorate/qemu/guestfs/daemon-client';
import { describe, expect, it, onTestFinished } from 'vitest';
import { writeArchive } from './archive';
import type { GuestEntry, GuestFiles } from './guest-files';
import { parseGuestPath, toPrintable } from './guest-names';
import { type Extent, readSparseMap } from './sparse-map';

const { signal } = new AbortController();
const entry = (name: string, fields: Partial<GuestEntry> = {}): GuestEntry => ({
  ...{ name, type: 'file', mode: 0o640, uid: 1_000, gid: 3_000_000 },
  ...{ sizeBytes: 0, allocatedBytes: 0, modifiedSeconds: 86_400, linkTarget: null, ...fields },
});

/** Every directory has these entries, and by default each file consists of the letter "a". */
const archive = (entries: GuestEntry[], overrides: Partial<GuestFiles> = {}): Promise<Buffer> => {
  const files: GuestFiles = {
    listFileSystems: () => [],
    stat: async () => entry('', { type: 'directory' }),
    listNames: async () => ({ text: entries.map(({ name }) => `${name}\0`).join(''), count: entries.length }),
    describe: async (_path, names) => entries.filter(({ name }) => names.includes(name)),
    mapData: async () => null,
    read: async function* (_path, { length }) {
      yield Buffer.alloc(length, 'a');
    },
    ...overrides,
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

describe('a sparse file in an archive', () => {
  const KIB = 1_024;
  const fakeGuestfsd = (runScript: (script: string) => string) =>
    ({
      call: async (procedure: string, path: string, [script = '']: string[] = []) => ({
        string: () => (procedure === 'realpath' ? path : runScript(script)),
      }),
    }) as unknown as Guestfsd;
  const readExtent = (path: string, { offset, length }: Extent): Buffer => {
    const bytes = Buffer.alloc(length);
    const fd = openSync(path, 'r');
    readSync(fd, bytes, 0, length, offset);
    closeSync(fd);
    return bytes;
  };
  const spread = (count: number) => Array.from({ length: count }, (_, index) => index * 64 * KIB);

  it.each([
    ['a login record for a very large user ID', 292 * 1_400_000_001, [0, 292 * 1_400_000_000]],
    ['a hole at its end', 200 * KIB * KIB, [12_345]],
    ['no data', 32 * KIB + 7, []],
    ['extents that fill the header', KIB * KIB, spread(3)],
    ['extents that fill one more block', 8 * KIB * KIB, spread(24)],
    ['extents in several blocks', 8 * KIB * KIB, spread(70)],
  ])('takes no space for its holes, and GNU tar restores it: %s', async (_title, sizeBytes, offsets) => {
    const root = mkdtempSync(join(tmpdir(), 'quorate-sparse-'));
    onTestFinished(() => rmSync(root, { recursive: true }));
    const name = `-it's $(false) \\n\n${'n'.repeat(100)}`;
    const source = join(root, name);
    const fd = openSync(source, 'w');
    ftruncateSync(fd, sizeBytes);
    for (const offset of offsets) writeSync(fd, String(offset).padEnd(292, '.'), offset);
    closeSync(fd);
    const env = { PATH: '/usr/bin:/bin', root };
    const guestfsd = fakeGuestfsd((script) => execFileSync('sh', ['-c', script], { env, encoding: 'latin1' }));
    const allocatedBytes = statSync(source).blocks * 512;
    const input = await archive(
      [entry(name, { sizeBytes, allocatedBytes }), entry('next', { type: 'symlink', linkTarget: 'x' })],
      {
        mapData: async () =>
          (await readSparseMap(guestfsd, `/${name}`, sizeBytes)) ?? expect.fail('the file has no map'),
        read: async function* (_path, extent) {
          yield readExtent(source, extent);
        },
      },
    );
    expect(input.length).toBeLessThan(allocatedBytes + 8 * KIB);

    mkdirSync(join(root, 'www'));
    const tar = (...args: string[]) => execFileSync('tar', ['-C', root, ...args], { input, encoding: 'utf8' });
    expect(tar('-xv', '--no-same-owner', '--no-overwrite-dir')).toContain('www/next');
    const restored = join(root, 'www', name);
    expect(statSync(restored).size).toBe(sizeBytes);
    expect(statSync(restored).blocks).toBeLessThanOrEqual(statSync(source).blocks + 8);
    // The largest file is compared only at its two ends.
    const length = Math.min(sizeBytes, 8 * KIB * KIB);
    for (const offset of [0, sizeBytes - length])
      expect(readExtent(restored, { offset, length }).equals(readExtent(source, { offset, length }))).toBe(true);
  });

  it.each([
    ['is missing', ''],
    ['is truncated', '0,512,81'],
    ['overlaps itself', '0,1024,512,512,8192,0'],
    ['has a partial block before the end', '0,1,8192,0'],
    ['exceeds the file', '0,512,8192,512'],
  ])('is stored whole if its map %s', async (_title, map) => {
    const guestfsd = fakeGuestfsd(() => `40 GNU.sparse.map=${map}`);
    const mapData = () => readSparseMap(guestfsd, '/log', 8_192);
    const input = await archive([entry('log', { sizeBytes: 8_192 })], { mapData });
    expect(execFileSync('tar', ['-xO'], { input, encoding: 'utf8' })).toBe('a'.repeat(8_192));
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
