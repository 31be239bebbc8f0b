import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import type { RestorePhase } from '@quorate/core/restore/operation';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { coordinate } from './coordinate';
import { openJournal } from './journal';
import type { Participant } from './participant';
import { RESTORE_ID, restoreOperation } from './testing/records';

const SIGNAL = new AbortController().signal;
let dataDir: string;
beforeEach(async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'quorate-coordinate-'));
});
afterEach(() => rm(dataDir, { recursive: true, force: true }));

type Given = {
  readonly decide: () => Promise<boolean>;
  readonly others?: Record<string, RestorePhase>;
  /** So many orders get no answer. */
  readonly lost?: number;
};

/** n0 runs the operation; the others answer with these phases when they are asked to prepare. */
const run = async ({ decide, others = {}, lost = 0 }: Given) => {
  let unheard = lost;
  const journal = await openJournal({ dataDir, clock: systemClock, failpoint: () => undefined });
  await journal.begin(restoreOperation());
  await journal.advance(RESTORE_ID, 'prepared', { text: 'prepared' });
  const orders: string[] = [];
  const progress = () => ({ name: 'n0', id: RESTORE_ID, phase: journal.current()?.phase ?? null, reason: null });
  const participant: Participant = {
    prepare: async () => undefined,
    commit: async () => undefined,
    abort: (id, reason) => journal.advance(id, 'aborted', { text: 'given up', reason }),
    turnBack: async () => undefined,
    progress,
    settled: async () => undefined,
  };
  const reached: string[] = [];
  await coordinate(
    {
      journal,
      participant,
      selfName: 'n0',
      clock: systemClock,
      logger: silentLogger,
      failpoint: (name) => reached.push(name),
      register: { decide },
      takeSafety: async () => 'safety.db',
      ask: async () => progress(),
      order: async (url, { order }) => {
        const name = url.slice('https://'.length, -':8443'.length);
        orders.push(`${name} ${order}`);
        unheard -= 1;
        if (unheard >= 0) throw new AppError('TIMEOUT', { message: 'no answer' });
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
  return { record: journal.current(), orders: orders.toSorted(), reached };
};

describe('whoever was asked for a restore', () => {
  it('decides in etcd once all are prepared, then tells them', async () => {
    const { record, orders, reached } = await run({ decide: async () => true });
    expect(record?.phase).toBe('committed');
    expect(orders).toEqual(['n1 commit', 'n1 prepare', 'n2 commit', 'n2 prepare']);
    expect(reached).toEqual(['restore:decided']);
  });

  it('repeats an order that got no answer', async () => {
    const { record, orders } = await run({ decide: async () => true, lost: 2 });
    expect(record?.phase).toBe('committed');
    expect(orders.filter((order) => order.endsWith('prepare'))).toHaveLength(4);
  });

  it('goes back when it was given up meanwhile', async () => {
    const { record, orders } = await run({ decide: async () => false });
    expect(record).toMatchObject({ phase: 'aborted', reason: 'the restore was aborted during preparation' });
    expect(orders).toContain('n1 abort');
  });

  it('does nothing more while etcd does not say whether its decision stands', async () => {
    const { record, orders } = await run({
      decide: () => Promise.reject(new AppError('NO_QUORUM', { message: 'no quorum' })),
    });
    expect(record?.phase).toBe('prepared');
    expect(orders).toEqual(['n1 prepare', 'n2 prepare']);
  });

  it('decides nothing when one could not prepare', async () => {
    let asked = 0;
    const decide = async () => {
      asked += 1;
      return true;
    };
    const { record, orders } = await run({ decide, others: { n2: 'aborted' } });
    expect(record).toMatchObject({ phase: 'aborted', reason: 'n2: no space' });
    expect([asked, orders.filter((order) => order.endsWith('abort'))]).toEqual([0, ['n1 abort', 'n2 abort']]);
  });
});
