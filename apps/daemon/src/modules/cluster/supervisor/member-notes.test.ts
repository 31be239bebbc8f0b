import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { openMemberNotes } from './member-notes';

describe('notes of how far members were', () => {
  let directory: string;
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'quorate-notes-'));
  });
  afterEach(() => rm(directory, { recursive: true, force: true }));

  it('tell the entry before the newest one, and outlive the process', async () => {
    const notes = await openMemberNotes(directory, 1);
    notes.hear('a', 10n);
    expect(notes.of('a')).toBeNull();
    notes.hear('a', 12n);
    notes.hear('a', 12n);
    expect(notes.of('a')).toBe(10n);
    await notes.save();
    expect((await openMemberNotes(directory, 1)).of('a')).toBe(10n);
  });

  it('stand when a member that has just started knows less, and go when it goes on with older data', async () => {
    const notes = await openMemberNotes(directory, 1);
    for (const index of [10n, 12n, 5n]) notes.hear('a', index);
    expect(notes.of('a')).toBe(10n);
    notes.forget('a');
    expect(notes.of('a')).toBeNull();
  });

  it('of another generation, or damaged, are none', async () => {
    const notes = await openMemberNotes(directory, 1);
    for (const index of [10n, 12n]) notes.hear('a', index);
    await notes.save();
    expect((await openMemberNotes(directory, 2)).of('a')).toBeNull();
    await writeFile(join(directory, 'member-notes.json'), '{"v":1');
    expect((await openMemberNotes(directory, 1)).of('a')).toBeNull();
  });
});
