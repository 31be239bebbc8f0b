/** Checks that the status is true: incidents name the guests that do not run, and end after the faults. */
import assert from 'node:assert/strict';
import type { Incident } from '@quorate/core/api/incidents';
import { EPOCH_MS, sleep, world } from '../kernel/world';
import { findGuest } from '../models/qemu/guests';
import { MINUTE, SECOND, until } from '../scenario';
import { note, violate } from '../timeline';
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

/** The time between a fault or its repair and the time that its incident records, at most. */
const ACCURACY_MS = { start: 20 * SECOND, end: 60 * SECOND };

export type ExpectedIncident = {
  /** Matches the title that the incident has after its end. */
  readonly title: RegExp;
  /** True if Quorate ends the fault itself, before the repair. */
  readonly isBrief?: boolean;
  /** How much later than usual the symptoms can begin and end. */
  readonly lateMs?: { readonly start?: number; readonly end?: number };
};

/**
 * Lets a fault last for a time, and waits for the recovery. Asserts that it has left exactly one incident, with the
 * right cause and times, that every incident that a replica with a quorum has shown is still listed, and that no earlier
 * incident has changed. Returns the new incident.
 */
export const expectOneIncident = async (
  cluster: Cluster,
  { inject, forMs }: { readonly inject: () => (() => unknown) | Promise<() => unknown>; readonly forMs: number },
  { title, isBrief = false, lateMs = {} }: ExpectedIncident,
): Promise<Incident> => {
  const list = async () => (await cluster.host(0).admin.incidents.list.query()).incidents;
  const earlier = await list();
  const isNew = ({ id }: Incident): boolean => earlier.every((other) => other.id !== id);
  const shown = new Map<string, string>();
  const watch = async (isDone: () => boolean): Promise<void> => {
    for (; !isDone(); await sleep(EVERY_MS)) {
      const { leader } = cluster;
      for (const { id, title } of (await readIncidents(leader ? [leader] : [])).flat()) shown.set(id, title);
    }
  };
  let isOver = false;
  const watching = watch(() => isOver);
  const startMs = EPOCH_MS + world.nowMs;
  const repair = await inject();
  await sleep(forMs);
  await repair();
  const endMs = EPOCH_MS + world.nowMs;
  await cluster.untilHealthy(MINUTE);
  // A late symptom would open a second incident.
  await sleep(MINUTE);
  const haveEnded = async () => (await list()).filter(isNew).every(({ until }) => until !== null);
  await until('the incident ends', haveEnded, ACCURACY_MS.end + (lateMs.end ?? 0) + 2 * MINUTE).catch(() => undefined);
  isOver = true;
  await watching;

  const all = await list();
  const added = all.filter(isNew);
  const describe = async ({ id }: Incident) => {
    const { title, since, until, timeline } = await cluster.host(0).admin.incidents.get.query({ id });
    const toSeconds = (at: string | null) => at && Math.round((Date.parse(at) - startMs) / SECOND);
    const entries = timeline.map(({ at, text }) => `\n    ${toSeconds(at)}: ${text}`);
    return `\n  ${title} From ${toSeconds(since)} to ${toSeconds(until)}${entries.join('')}`;
  };
  const story = `a fault of ${Math.round((endMs - startMs) / SECOND)} s left:${(await Promise.all(added.map(describe))).join('')}`;
  note(story);
  assert.deepEqual(
    all.filter((incident) => !isNew(incident)),
    earlier,
    story,
  );
  for (const [id, text] of shown)
    assert.ok(
      all.some((it) => it.id === id),
      `"${text}" has disappeared, and ${story}`,
    );
  const [incident, second] = added;
  assert.ok(incident !== undefined && second === undefined, story);
  assert.match(incident.title, title, story);
  const startsLateMs = Date.parse(incident.since) - startMs;
  const endsLateMs = Date.parse(incident.until ?? '') - endMs;
  assert.ok(startsLateMs > -6 * SECOND && startsLateMs <= ACCURACY_MS.start + (lateMs.start ?? 0), story);
  assert.ok((isBrief || endsLateMs > -6 * SECOND) && endsLateMs <= ACCURACY_MS.end + (lateMs.end ?? 0), story);
  return incident;
};
