/** Links that fail and return over and over, under HA VMs on replicated storage. */
import assert from 'node:assert/strict';
import { DEFAULT_STORAGE_POOL } from '@quorate/core/api/storage';
import { startCephVmCluster } from '../cluster/ceph-vms';
import type { Server } from '../cluster/server';
import { createVm } from '../cluster/vms';
import { flapLink } from '../faults';
import { sleep, world } from '../kernel/world';
import type { Guest } from '../models/qemu/guests';
import { MINUTE, SECOND, scenario } from '../scenario';
import { note } from '../timeline';

type Flapping = {
  /** In seconds. */
  readonly down: readonly number[];
  readonly up: readonly number[];
  /** Host 0 leads Ceph's monitors. */
  readonly host: number | 'leader';
  readonly isOneLink?: boolean;
  readonly isOneNetwork?: boolean;
  readonly endsWithinMs?: number;
};

const WRITE_EVERY_MS = 400;
const FLAPPING_MS = 2 * MINUTE;

const CASES: Record<string, Flapping> = {
  "the storage port of the monitors' leader flaps for 5 s in 15": { down: [5], up: [10], host: 0 },
  "the storage port of etcd's leader flaps for 2 s in 6": { down: [2], up: [4], host: 'leader' },
  'a storage port flaps for 3 s in 12': { down: [3], up: [9], host: 2 },
  'a storage port flaps irregularly': { down: [2, 9, 1, 14, 4], up: [7, 3, 16, 2, 25], host: 1 },
  // Only the second outage shows that the link flaps.
  'a storage port flaps for 12 s in 40': { down: [12], up: [28], host: 1, endsWithinMs: MINUTE },
  'the storage link between two hosts flaps for 4 s in 12': { down: [4], up: [8], host: 0, isOneLink: true },
  "the only port of etcd's leader flaps for 5 s in 15": { down: [5], up: [10], host: 'leader', isOneNetwork: true },
  'the only port of a host flaps for 2 s in 6': { down: [2], up: [4], host: 1, isOneNetwork: true },
};

/** Returns when the last pause of more than a second between two writes ended, in milliseconds since the call. */
const findLastWait = async (guest: Guest, durationMs: number): Promise<number> => {
  const startMs = world.nowMs;
  let { counter } = guest;
  let wroteAtMs = startMs;
  let waitedAtMs = startMs;
  for (; world.nowMs < startMs + durationMs; await sleep(WRITE_EVERY_MS)) {
    if (guest.counter !== counter) wroteAtMs = world.nowMs;
    counter = guest.counter;
    if (world.nowMs - wroteAtMs > SECOND) waitedAtMs = world.nowMs;
  }
  return Math.round(waitedAtMs - startMs);
};

/** Returns the VMs that incidents have named, and each change of the faulty links. */
const watchStatus = async ({ admin }: Server, durationMs: number) => {
  const named = new Set<string>();
  const faults = [''];
  for (const endMs = world.nowMs + durationMs; world.nowMs < endMs; await sleep(2 * SECOND)) {
    const status = await admin.cluster.status.query();
    if (!status.quorum.hasQuorum) continue;
    for (const { vms } of status.incidents) for (const { name } of vms) named.add(name);
    const fault = status.healthChecks.find(({ code }) => code === 'NETWORK_LINK_FAILED')?.evidence ?? '';
    if (fault !== faults.at(-1)) faults.push(fault);
  }
  return { named, faults };
};

for (const [title, { down, up, host, isOneLink, isOneNetwork, endsWithinMs = 45 * SECOND }] of Object.entries(CASES))
  scenario(`guests stop waiting while ${title}`, async () => {
    const cluster = await startCephVmCluster();
    const guests: Guest[] = [];
    for (const { name: node } of cluster.hosts) {
      const guest = await createVm(cluster, `on-${node}`, { ha: true, pool: DEFAULT_STORAGE_POOL, node });
      guest.writeEveryMs = WRITE_EVERY_MS;
      guests.push(guest);
    }
    await sleep(15 * SECOND);
    const { members } = await cluster.api.cluster.status.query();
    const isFaulty = ({ name }: Server, index: number): boolean =>
      host === 'leader' ? members.some((member) => member.name === name && member.isLeader) : index === host;
    const faulty = cluster.hosts.find(isFaulty) ?? assert.fail('no host leads');
    const [peer, observer] = cluster.hosts.filter((other) => other !== faulty) as [Server, Server];

    flapLink(faulty, isOneLink ? peer : null, {
      ...(isOneNetwork ? {} : { network: 'storage' }),
      downMs: down.map((seconds) => seconds * SECOND),
      upMs: up.map((seconds) => seconds * SECOND),
    });
    const [{ named, faults }, ...lastWaitsMs] = await Promise.all([
      watchStatus(observer, FLAPPING_MS),
      ...guests.map((guest) => findLastWait(guest, FLAPPING_MS)),
    ]);
    const result = `last waits: ${lastWaitsMs.join(', ')} ms, named: ${[...named]}, faults: ${JSON.stringify(faults)}`;
    note(result);
    assert.ok(Math.max(...lastWaitsMs) <= endsWithinMs, result);
    assert.ok(isOneLink || named.has(`on-${faulty.name}`), result);
    // Once the link is known to flap, its fault does not change.
    const flapping = faults.slice(faults.findIndex((fault) => fault.includes('loses packets')));
    assert.match(flapping.join('|'), new RegExp(`^[^|]*${faulty.name}[^|]* loses packets[^|]*$`), result);
    assert.deepEqual(
      guests.filter(({ bootCount }) => bootCount > 1).map(({ name }) => name),
      isOneLink ? [] : [`on-${faulty.name}`],
    );
    const { tolerance, hosts } = await observer.admin.safety.get.query({});
    const needed = isOneLink ? [observer] : [peer, observer];
    assert.equal(tolerance?.failures, 0);
    assert.deepEqual(
      hosts.flatMap(({ name, stopsStorage }) => (stopsStorage ? name : [])).sort(),
      needed.map(({ name }) => name),
    );
  });
