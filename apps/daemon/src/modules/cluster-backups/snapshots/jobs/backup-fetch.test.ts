import { describe, expect, it } from 'vitest';
import { backupFetchKind } from './backup-fetch';

const NAME = 'quorate-20260606T031500Z.db';

const run = async (isNew: boolean) => {
  const lines: string[] = [];
  const steps: unknown[] = [];
  const kind = backupFetchKind({
    fetch: async (name, { onProgress }) => {
      onProgress({ bytes: 1_048_576, ofBytes: 4_194_304 });
      onProgress({ bytes: 0, ofBytes: 0 });
      return { name, bytes: 4_194_304, isNew };
    },
  });
  const job = {
    id: 'j',
    signal: new AbortController().signal,
    fence: '1',
    attempt: 1,
    progress: (progress: unknown) => steps.push(progress),
    log: (text: string, stream?: string) => lines.push(`${stream} ${text}`),
  };
  return { result: await kind.run({ name: NAME }, job), lines, steps };
};

describe('backup.fetch', () => {
  it('reports the progress and logs the downloaded file', async () => {
    expect(await run(true)).toEqual({
      result: { name: NAME, bytes: 4_194_304, isNew: true },
      lines: [`note downloaded ${NAME} (4 MiB) with a matching checksum; the backup will be verified next`],
      steps: [
        { percent: 25, message: '1.0 of 4.0 MiB' },
        { percent: 0, message: '0.0 of 0.0 MiB' },
      ],
    });
  });

  it('logs that the file is already on this replica', async () => {
    expect((await run(false)).lines).toEqual([`note ${NAME} is already on this host`]);
  });

  it('rejects a name that is not a snapshot name', () => {
    const { problem } = backupFetchKind({ fetch: async (name) => ({ name, bytes: 1, isNew: true }) });
    expect(problem({ name: NAME })).toBeNull();
    expect(problem({ name: '../../etc/passwd' })).toContain('name');
  });
});
