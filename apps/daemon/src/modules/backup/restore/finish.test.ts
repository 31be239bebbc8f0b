import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import type { RestoreOperation } from '@quorate/core/restore/operation';
import { silentLogger } from '@quorate/kit/logger';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type FinishDeps, finishRestore, settleRestored } from './finish';
import { openJournal } from './journal';
import type { RestoreEnd } from './news';
import type { Restored } from './store';
import { RESTORE_ID, restoreOperation } from './testing/records';

const SIGNAL = new AbortController().signal;
const clock = { now: () => 7 };
const source = { name: 's.db', sha256: 'ab'.repeat(32), sizeBytes: 1, revision: '7', keys: { jobs: 3, access: 2 } };
let dataDir: string;
beforeEach(async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'quorate-finish-'));
});
afterEach(() => rm(dataDir, { recursive: true, force: true }));

type Given = {
  readonly count?: FinishDeps['store']['count'];
  /** By kind, those that are as old as the snapshot. */
  readonly old?: Record<string, number>;
  /** What another replica wrote before. */
  readonly standing?: Restored;
};

const served = async (
  part: Partial<RestoreOperation>,
  { count = async () => ({ jobs: 3, access: 2 }), old = {}, standing }: Given = {},
) => {
  const journal = await openJournal({ dataDir, clock, failpoint: () => undefined });
  await journal.begin(restoreOperation({ source, ...part }));
  await journal.advance(RESTORE_ID, 'switched', { text: 'switched' });
  const ends: RestoreEnd[] = [];
  const reported: string[] = [];
  const register: FinishDeps['register'] = {
    close: async (end) => {
      ends.push(end);
      return standing ?? end.row;
    },
  };
  const deps: FinishDeps = {
    journal,
    store: { count, countUpTo: async (kind) => old[kind] ?? 0, carry: async () => ({ entries: 2, events: 3 }) },
    register,
    untilTurn: async () => false,
    etcdDir: dataDir,
    selfName: 'n1',
    clock,
    logger: silentLogger,
    report: (line) => reported.push(line),
  };
  return { deps, journal, ends, reported };
};

describe('the first start with restored data', () => {
  it('counts what came back before it is told, and keeps what was found', async () => {
    const { deps, journal, ends } = await served({});
    await settleRestored(deps, SIGNAL);
    const counts = { kinds: 2, records: 5, differences: [] };
    expect(ends.map(({ row }) => [row.outcome, row.counts])).toEqual([['restored', counts]]);
    expect(journal.current()).toMatchObject({ isTold: true, counts, phase: 'switched' });
    expect(journal.current()?.steps.at(-1)?.text).toBe('5 records of 2 kinds; all counts match the backup');
  });

  it('leaves out what was written since, where there is more than the snapshot held', async () => {
    const { deps, journal } = await served(
      {},
      { count: async () => ({ jobs: 5, access: 2, restored: 1 }), old: { jobs: 3 } },
    );
    await settleRestored(deps, SIGNAL);
    expect(journal.current()?.counts).toEqual({ kinds: 2, records: 5, differences: [] });
  });

  it('tells what is missing', async () => {
    const { deps, journal } = await served({}, { count: async () => ({ jobs: 5 }), old: { jobs: 2 } });
    await settleRestored(deps, SIGNAL);
    expect(journal.current()?.counts?.differences).toEqual([
      { kind: 'access', inSnapshot: 2, restored: 0 },
      { kind: 'jobs', inSnapshot: 3, restored: 2 },
    ]);
  });

  it('takes over what another replica counted before it', async () => {
    const counts = { kinds: 1, records: 1, differences: [{ kind: 'jobs', inSnapshot: 3, restored: 2 }] };
    const standing: Restored = {
      v: 1,
      id: RESTORE_ID,
      outcome: 'restored',
      snapshot: 's.db',
      coordinator: 'n0',
      by: 'ada',
      asker: null,
      reason: null,
      beganAtMs: 1,
      atMs: 2,
      counts,
    };
    const { deps, journal } = await served({}, { standing });
    await settleRestored(deps, SIGNAL);
    expect(journal.current()?.counts).toEqual(counts);
  });

  it('serves all the same when it cannot be counted, or nobody knows what the snapshot held', async () => {
    const failing = await served({}, { count: () => Promise.reject(new AppError('TIMEOUT', { message: 'slow' })) });
    await settleRestored(failing.deps, SIGNAL);
    expect(failing.journal.current()).toMatchObject({ isTold: true, counts: null });
  });

  it('counts nothing for an undo: the data are those from before', async () => {
    const { deps, ends, journal } = await served({ kind: 'undo', undoes: 'ffeeddccbbaa9988', source: null });
    await settleRestored(deps, SIGNAL);
    expect(ends.map(({ row }) => [row.outcome, row.counts])).toEqual([['undone', null]]);
    expect(journal.current()?.isTold).toBe(true);
  });

  it('keeps what happened in between, out of the data that were set aside', async () => {
    const { deps, journal } = await served({});
    await mkdir(join(dataDir, `member.before-${RESTORE_ID}`, 'snap'), { recursive: true });
    await writeFile(join(dataDir, `member.before-${RESTORE_ID}`, 'snap', 'db'), '');
    await settleRestored(deps, SIGNAL);
    expect(journal.current()?.steps.map(({ text }) => text)).toContain(
      'preserved 2 audit log entries and 3 events recorded after the backup',
    );
  });

  it('is served also when that cannot be read, and says where it lies', async () => {
    const { deps, journal, ends } = await served({});
    await mkdir(join(dataDir, `member.before-${RESTORE_ID}`, 'snap'), { recursive: true });
    await writeFile(join(dataDir, `member.before-${RESTORE_ID}`, 'snap', 'db'), '');
    const carry = () => Promise.reject(new AppError('DATA_DIR_CORRUPT', { message: 'torn' }));
    await settleRestored({ ...deps, store: { ...deps.store, carry } }, SIGNAL);
    expect(ends).toHaveLength(1);
    expect(
      journal
        .current()
        ?.steps.map(({ text }) => text)
        .join(),
    ).toMatch(/failed to preserve .* \(torn\); they remain in .*snap\/db/);
  });

  it('is over once it serves: what earlier ones left goes, what can be taken back stays', async () => {
    const { deps, journal, reported } = await served({});
    for (const name of [
      'member',
      `member.before-${RESTORE_ID}`,
      'member.before-ffeeddccbbaa9988',
      `restored-${RESTORE_ID}`,
    ])
      await mkdir(join(dataDir, name), { recursive: true });
    await finishRestore(deps);
    expect(journal.current()?.phase).toBe('done');
    expect((await readdir(dataDir)).filter((name) => name !== 'restore.json').toSorted()).toEqual([
      'member',
      `member.before-${RESTORE_ID}`,
    ]);
    expect(reported).toEqual([`restore ${RESTORE_ID} completed`]);
  });

  it('has nothing to do at any other start', async () => {
    const { deps, journal, ends } = await served({});
    await journal.advance(RESTORE_ID, 'done', { text: 'done' });
    await settleRestored(deps, SIGNAL);
    await finishRestore(deps);
    expect(ends).toEqual([]);
  });
});
