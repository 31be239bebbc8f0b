/** Checks that the status is true: incidents name the guests that do not run, and end after the faults. */
import assert from 'node:assert/strict';
import type { Incident } from '@quorate/core/api/incidents';
import { sleep, world } from '../kernel/world';
import { findGuest } from '../models/qemu/guests';
import { MINUTE, SECOND, until } from '../scenario';
import { violate } from '../timeline';
import type { Cluster } from './cluster';
import type { Server } from './server';

/** `server` is null for a fault of all hosts. `untilMs` is infinite while the fault lasts. */
export type PastFault = { readonly server: Server | null; readonly sinceMs: number; untilMs: number };

const NAMED_WITHIN_MS = 30 * SECOND;
/** If the outage spans several faults, the replicas need this long with a quorum to catch up. */
const CATCH_UP_MS = 15 * SECOND;
const EVERY_MS = 2 * SECOND;

/** Returns the open incidents of each replica that has a leader and responds in time. */
const readIncidents = async (replicas: readonly Server[]): Promise<Incident[][]> => {
  const statuses = await Promise.all(
    replicas.map(({ admin }) => Promise.race([admin.cluster.status.query().catch(() => undefined), sleep(SECOND)])),
  );
  return statuses.flatMap((status) => (status?.quorum.hasQuorum && status.leaderId !== null ? [status.incidents] : []));
};

type Watch = { readonly name: string; readonly faults: readonly PastFault[]; readonly endMs: number };

/**
 * Fails the run unless a critical incident names the guest when it has not written for 30 seconds. If one fault has
 * lasted all that time, the cause must be a host that had a fault during the outage or just before it. A restore or a
 * recovery ends the check.
 */
export const watchOutages = async (cluster: Cluster, { name, faults, endMs }: Watch): Promise<void> => {
  const readCounter = () => findGuest(name)?.counter;
  let counter = readCounter();
  let wroteAtMs = world.nowMs;
  let excusedAtMs = world.nowMs;
  for (; world.nowMs < endMs && cluster.rollbackCount === 0; await sleep(EVERY_MS)) {
    if (readCounter() !== counter) wroteAtMs = world.nowMs;
    counter = readCounter();
    const silentMs = world.nowMs - wroteAtMs;
    if (silentMs < NAMED_WITHIN_MS - CATCH_UP_MS) {
      excusedAtMs = world.nowMs;
      continue;
    }
    const active = faults.find(({ untilMs }) => untilMs > world.nowMs);
    const views = await readIncidents(cluster.replicas.filter((server) => server !== active?.server));
    const naming = views
      .flat()
      .filter(({ severity, vms }) => severity === 'critical' && vms.some((vm) => vm.name === name));
    if (views.length === 0 || naming.length > 0) excusedAtMs = world.nowMs;
    if (silentMs < NAMED_WITHIN_MS || views.length === 0 || readCounter() !== counter) continue;
    const suspects = faults.filter(({ untilMs }) => untilMs > wroteAtMs - NAMED_WITHIN_MS).map(({ server }) => server);
    const isLasting = active?.untilMs === Number.POSITIVE_INFINITY && world.nowMs - active.sinceMs >= NAMED_WITHIN_MS;
    const isNamed = isLasting
      ? naming.some(({ cause }) => suspects.some((server) => server === null || cause.name.includes(server.name)))
      : world.nowMs - excusedAtMs < CATCH_UP_MS;
    const shown = JSON.stringify(views.map((view) => view.map(({ title, effect }) => `${title} ${effect}`)));
    if (!isNamed)
      violate(`VM ${name} has not written for ${Math.round(silentMs / SECOND)} s, but the incidents are ${shown}`);
  }
};

/** Waits until no replica shows an incident. Replicated storage keeps a workaround for five minutes after a repair. */
export const untilNoIncidents = async ({ replicas }: Cluster, withinMs = 10 * MINUTE): Promise<void> => {
  const requireNone = async (): Promise<true> => {
    for (const { name, admin } of replicas) {
      const titles = (await admin.cluster.status.query()).incidents.map(({ title }) => title);
      assert.equal(titles.length, 0, `${name} shows: ${titles.join(' ')}`);
    }
    return true;
  };
  await until('no incident is open', requireNone, withinMs);
};
