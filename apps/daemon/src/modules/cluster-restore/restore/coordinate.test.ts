// Tests the restore coordinator with a real journal file, and with fakes for etcd and the other replicas.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { RestorePhase } from '@quorate/core/cluster-restore/restore/operation';
import { AppError } from '@quorate/core/errors/app-error';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { coordinateRestore } from './coordinate';
import { openJournal } from './journal';
import type { Participant } from './participant';
import { RESTORE_ID, restoreOperation } from './testing/records';

const SIGNAL = new AbortController().signal;
let dataDir: string;
beforeEach(async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'quorate-coordinate-'));
});
afterEach(() => rm(dataDir, { recursive: true, force: true }));

type Scenario = {
  readonly decide: () => Promise<boolean>;
  readonly others?: Record<string, RestorePhase>;
  /** The number of orders that time out before the replicas start to respond. */
  readonly timeouts?: number;
};

/** Runs the coordinator as n0. The other replicas respond with the phases in `others`, or with `prepared`. */
const run = async ({ decide, others = {}, timeouts = 0 }: Scenario) => {
  let timeoutsLeft = timeouts;
  const journal = await openJournal({ dataDir, clock: systemClock, failpoint: () => undefined });
  await journal.begin(restoreOperation());
  await journal.advance(RESTORE_ID, 'prepared', { text: 'prepared' });
  const orders: string[] = [];
  const progress = () => ({ name: 'n0', id: RESTORE_ID, phase: journal.current()?.phase ?? null, reason: null });
  const participant: Participant = {
    prepare: async () => undefined,
    commit: async () => undefined,
    abort: (id, reason) => journal.advance(id, 'aborted', { text: 'given up', reason }),
    rollBack: async () => undefined,
    progress,
    waitUntilPrepared: async () => undefined,
  };
  const failpoints: string[] = [];
  await coordinateRestore(
    {
      journal,
      participant,
      selfName: 'n0',
      clock: systemClock,
      logger: silentLogger,
      failpoint: (name) => failpoints.push(name),
      register: { decide },
      createSafetyBackup: async () => 'safety.db',
      fetchProgress: async () => progress(),
      order: async (url, { order }) => {
        const name = url.slice('https://'.length, -':8443'.length);
        orders.push(`${name} ${order}`);
        timeoutsLeft -= 1;
        if (timeoutsLeft >= 0) throw new AppError('TIMEOUT', { message: 'no answer' });
        return {
          name,
          id: RESTORE_ID,
          phase: others[name] ?? 'prepared',
          reason: others[name] === 'aborted' ? 'no space' : null,
        };
      },
    },
    restoreOperation(),
    SIGNAL,
  );
  return { record: journal.current(), orders: orders.toSorted(), failpoints };
};

describe('coordinateRestore', () => {
  it('commits in etcd when all replicas are prepared, then notifies them', async () => {
    const { record, orders, failpoints } = await run({ decide: async () => true });
    expect(record?.phase).toBe('committed');
    expect(orders).toEqual(['n1 commit', 'n1 prepare', 'n2 commit', 'n2 prepare']);
    expect(failpoints).toEqual(['restore:decided']);
  });

  it('retries an order that got no response', async () => {
    const { record, orders } = await run({ decide: async () => true, timeouts: 2 });
    expect(record?.phase).toBe('committed');
    expect(orders.filter((order) => order.endsWith('prepare'))).toHaveLength(4);
  });

  it('aborts if the restore was aborted in etcd during preparation', async () => {
    const { record, orders } = await run({ decide: async () => false });
    expect(record).toMatchObject({ phase: 'aborted', reason: 'the restore was aborted during preparation' });
    expect(orders).toContain('n1 abort');
  });

  it('stays prepared while etcd cannot confirm the commit', async () => {
    const { record, orders } = await run({
      decide: () => Promise.reject(new AppError('NO_QUORUM', { message: 'no quorum' })),
    });
    expect(record?.phase).toBe('prepared');
    expect(orders).toEqual(['n1 prepare', 'n2 prepare']);
  });

  it('aborts without trying to commit if a replica fails to prepare', async () => {
    let decideCalls = 0;
    const decide = async () => {
      decideCalls += 1;
      return true;
    };
    const { record, orders } = await run({ decide, others: { n2: 'aborted' } });
    expect(record).toMatchObject({ phase: 'aborted', reason: 'n2: no space' });
    expect([decideCalls, orders.filter((order) => order.endsWith('abort'))]).toEqual([0, ['n1 abort', 'n2 abort']]);
  });
});
