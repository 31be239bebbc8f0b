import type { StoredFile } from '@quorate/core/api/files';
import { AppError } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';
import { describe, expect, it } from 'vitest';
import { putFile } from './put-file';

const NOT_YET: StoredFile = {
  name: 'a',
  sha256: '',
  sizeBytes: 100,
  phase: 'copying',
  isSafe: false,
  createdAt: '',
  createdBy: '',
  copies: 1,
  replicas: [],
};

/** Each step: what the cluster has, and how sending the rest ends. */
const play = (steps: readonly [number, ErrorCode | null][], copied: StoredFile = { ...NOT_YET, isSafe: true }) => {
  const offsets: number[] = [];
  const step = () => steps[Math.min(offsets.length, steps.length - 1)] ?? [0, null];
  const done = putFile({
    begin: async () => ({ file: NOT_YET, content: '', offset: step()[0] }),
    send: async (_path, offset) => {
      const [, code] = step();
      offsets.push(offset);
      if (code !== null) throw new AppError(code, { message: code });
    },
    look: async () => copied,
    sleep: async () => undefined,
  });
  return { done, offsets };
};

describe('putting a file', () => {
  it('goes on behind what the cluster has, and from the beginning when that was wrong', async () => {
    const { done, offsets } = play([
      [0, 'DAEMON_UNREACHABLE'],
      [40, 'FILE_CORRUPT'],
      [40, null],
    ]);
    await done;
    expect(offsets).toEqual([0, 40, 0]);
  });

  it('gives up when nothing more arrives, and at once when the file itself is wrong', async () => {
    await expect(play([[40, 'DAEMON_UNREACHABLE']]).done).rejects.toMatchObject({ code: 'DAEMON_UNREACHABLE' });
    const wrong = play([[0, 'FILE_CORRUPT']]);
    await expect(wrong.done).rejects.toMatchObject({ code: 'FILE_CORRUPT' });
    expect(wrong.offsets).toEqual([0]);
  });

  it('never ends well while no majority has it, and says who lacks it', async () => {
    const replicas = [{ replica: 'n1', has: 'nothing' as const, bytes: 0, problem: 'the disk is full' }];
    await expect(play([[0, null]], { ...NOT_YET, replicas }).done).rejects.toThrow('n1: the disk is full');
  });
});
