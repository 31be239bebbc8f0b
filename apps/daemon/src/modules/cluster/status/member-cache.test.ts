import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { readMemberCache, writeMemberCache } from './member-cache';
import { makeMember } from './testing/fake-facts';

let dataDir: string;
beforeEach(async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'quorate-cache-'));
});
afterEach(() => rm(dataDir, { recursive: true, force: true }));

describe('the member cache', () => {
  it('returns the members that were written', async () => {
    const members = [makeMember('a'), makeMember('b', { role: 'learner', replicaUrl: null, publicUrl: null })];
    await writeMemberCache(dataDir, members);
    expect(await readMemberCache(dataDir)).toEqual(members);
  });

  it.each([
    ['the file is missing', null],
    ['the file is empty', ''],
    ['the file is truncated', '{"v":1,"members":[{"id":"a"'],
    ['the file has an unknown version', '{"v":2,"members":[]}'],
  ])('returns no members instead of failing when %s', async (_title, text) => {
    if (text !== null) await writeFile(join(dataDir, 'members.json'), text);
    expect(await readMemberCache(dataDir)).toEqual([]);
  });
});
