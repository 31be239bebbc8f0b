/** Reports how much of each database budget is used, and how far back the job history, audit log and events reach. */
import type { BudgetUsage, KeyFamily } from '@quorate/core/api/database';
import type { DatabaseBudgets } from '@quorate/core/health/database-space';
import { tryParseJson } from '@quorate/core/text/json';
import type { EtcdClient } from '@quorate/etcd/api';
import * as z from 'zod';
import { keys, keysForAudit } from '../../../platform/store/keys';
import { withConsistency } from '../../../platform/store/local-reads';
import { createHistoryReader } from '../../jobs/store/history-store';
import { createQueuesReader } from '../../jobs/store/read-store';
import { getKeyFamily } from './family-sizes';

type Usage = Pick<BudgetUsage, 'usedBytes' | 'count' | 'oldestAt'>;

const TimedSchema = z.object({ at: z.iso.datetime() });

/** Creates the reader. It reads only the local member, so it works without quorum, and passes on read errors. */
export const createBudgetReader = (etcd: EtcdClient, budgets: DatabaseBudgets) => {
  const local = withConsistency(etcd, 'local');
  const readClasses = createQueuesReader(local);
  const readHistory = createHistoryReader(local);
  const readFirstTime = async (prefix: string, order: 'ascending' | 'descending', signal: AbortSignal) => {
    const [kv] = (await etcd.range({ prefix, limit: 1, order, serializable: true }, { signal })).kvs;
    return kv === undefined ? null : (TimedSchema.safeParse(tryParseJson(decode(kv.value))).data?.at ?? null);
  };

  return async (families: readonly KeyFamily[], signal: AbortSignal): Promise<BudgetUsage[]> => {
    const sumFamilies = (...prefixes: string[]): Usage => {
      const names = prefixes.map((prefix) => getKeyFamily(`${prefix}key`));
      const found = families.filter(({ name }) => names.includes(name));
      return {
        usedBytes: sum(found, ({ bytes }) => bytes),
        count: sum(found, (family) => family.keys),
        oldestAt: null,
      };
    };
    const classes = await readClasses(signal);
    const history = await readHistory(classes, signal);
    const oldestJobMs = history.reduce((oldest, { oldestAtMs }) => Math.min(oldest, oldestAtMs), Infinity);
    const security = keysForAudit('security').entries;
    const data = keysForAudit('data').entries;
    const usage: Record<BudgetUsage['name'], Usage> = {
      jobBacklog: {
        usedBytes: sum(classes, ({ bytes }) => bytes.backlogBytes),
        count: sum(classes, ({ counts }) => counts.scheduled + counts.queued + counts.running + counts.retrying),
        oldestAt: null,
      },
      jobHistory: {
        usedBytes: sum(classes, ({ bytes }) => bytes.succeededBytes + bytes.failedBytes + bytes.logBytes),
        count: sum(history, ({ jobs }) => jobs),
        oldestAt: Number.isFinite(oldestJobMs) ? new Date(oldestJobMs).toISOString() : null,
      },
      idempotency: sumFamilies(keys.storedResponses, keys.jobs.idempotencyKey('')),
      audit: {
        ...sumFamilies(security, keysForAudit('data-denied').entries),
        oldestAt: await readFirstTime(security, 'ascending', signal),
      },
      dataAudit: { ...sumFamilies(data), oldestAt: await readFirstTime(data, 'ascending', signal) },
      // Events sort newest first.
      events: { ...sumFamilies(keys.events), oldestAt: await readFirstTime(keys.events, 'descending', signal) },
    };
    const names = Object.keys(usage) as BudgetUsage['name'][];
    return names.map((name) => ({ name, limitBytes: budgets[name], ...usage[name] }));
  };
};

/** A counter that has drifted can be negative, which counts as zero. */
const sum = <T>(items: readonly T[], getValue: (item: T) => number): number =>
  items.reduce((total, item) => total + Math.max(0, getValue(item)), 0);

const decode = (value: Uint8Array): string => new TextDecoder().decode(value);
