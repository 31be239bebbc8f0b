import type { StoredFile } from '@quorate/core/api/files';
import { AppError } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';
import { describe, expect, it } from 'vitest';
import { putFile } from './put-file';

const UNREPLICATED_FILE: StoredFile = {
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

/**
 * Runs a simulated upload. Each step gives the offset that the cluster reports, and the error code, if any, of sending
 * the rest.
 */
const simulateUpload = (
  steps: readonly [number, ErrorCode | null][],
  copied: StoredFile = { ...UNREPLICATED_FILE, isSafe: true },
) => {
  const offsets: number[] = [];
  const step = () => steps[Math.min(offsets.length, steps.length - 1)] ?? [0, null];
  const done = putFile({
    startUpload: async () => ({ file: UNREPLICATED_FILE, content: '', offset: step()[0] }),
    send: async (_path, offset) => {
      const [, code] = step();
      offsets.push(offset);
      if (code !== null) throw new AppError(code, { message: code });
    },
    getStatus: async () => copied,
    sleep: async () => undefined,
  });
  return { done, offsets };
};

describe('putFile', () => {
  it("resumes at the cluster's offset, and restarts from the beginning if the partial upload was corrupt", async () => {
    const { done, offsets } = simulateUpload([
      [0, 'DAEMON_UNREACHABLE'],
      [40, 'FILE_CORRUPT'],
      [40, null],
    ]);
    await done;
    expect(offsets).toEqual([0, 40, 0]);
  });

  it('gives up when the upload makes no progress, and immediately when the file itself is corrupt', async () => {
    await expect(simulateUpload([[40, 'DAEMON_UNREACHABLE']]).done).rejects.toMatchObject({
      code: 'DAEMON_UNREACHABLE',
    });
    const corrupt = simulateUpload([[0, 'FILE_CORRUPT']]);
    await expect(corrupt.done).rejects.toMatchObject({ code: 'FILE_CORRUPT' });
    expect(corrupt.offsets).toEqual([0]);
  });

  it('fails while no majority has the file, and names the replicas that lack it', async () => {
    const replicas = [{ replica: 'n1', has: 'nothing' as const, bytes: 0, problem: 'the disk is full' }];
    await expect(simulateUpload([[0, null]], { ...UNREPLICATED_FILE, replicas }).done).rejects.toThrow(
      'n1: the disk is full',
    );
  });
});
