/**
 * Breaks one link, disk or daemon at a time on three Debian 13 hosts with replicated storage and default settings. While
 * the fault lasts, all guests must write again, and one incident must name the cause. The tests are independent, and
 * print the measured times. With `QUORATE_PICTURES=1`, each saves a screenshot of the dashboard.
 */
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Cause } from '@quorate/core/health/cause';
import { describe, expect, it } from 'vitest';
import { runOrThrow } from '../harness/systemd-images';
import { findLongestGapMs } from './block-writers';
import {
  dropPackets,
  listAddresses,
  listIncidents,
  prepareFault,
  prepareScreenshot,
  type Repair,
  type Roles,
  type SUBNETS,
  useFaultCluster,
  useOtherHosts,
} from './fault-steps';
import { listGuestProcesses } from './guest-processes';
import { getTinyVm, powerOn } from './ha-cluster';
import { createApi, type Member, POLL } from './storage-cluster';
import { formatSeconds, waitForTinyWrite } from './storage-steps';
import { INSTALLATION, log, step } from './test-hosts';

type Fault = {
  readonly start: (roles: Roles) => Promise<Repair>;
  /** Null if the fault heals so soon that it may get no incident. */
  readonly getCause: ((roles: Roles) => Cause) | null;
  /** True if the victim's VMs must run elsewhere. Otherwise, no VM may restart. */
  readonly failsOver?: boolean;
  readonly whileFaulty?: (roles: Roles) => Promise<unknown>;
};

/** A fault is held for this long after it has healed, so that flapping would show. */
const HOLD_MS = 30_000;
const SHORT_POLL = { ...POLL, timeout: 150_000, interval: 1_000 };

const getCluster = useFaultCluster({ hasStorageNetwork: true, hasFirmware: true });

const onLink = (network: keyof typeof SUBNETS, { condition = '', isOneWay = false } = {}): Fault => ({
  start: ({ victim, peer }) => {
    const match = (from: Member, to: Member) =>
      `ip saddr ${listAddresses(from)} ip daddr ${listAddresses(to)} ${condition}`;
    return dropPackets(getCluster(), network, [match(victim, peer), ...(isOneWay ? [] : [match(peer, victim)])]);
  },
  getCause: ({ victim, peer }) => ({ kind: 'link', name: [victim.name, peer.name].sort().join(' and ') }),
});

const onStoragePort = (condition: string): Fault => ({
  start: ({ victim }) =>
    dropPackets(
      getCluster(),
      'storage',
      ['saddr', 'daddr'].map((end) => `ip ${end} ${listAddresses(victim)} ${condition}`),
    ),
  getCause: ({ victim }) => ({ kind: 'link', name: expect.stringContaining(victim.name) }),
  failsOver: true,
});

const LOSS = 'numgen random mod 100 < 30';
const LARGE_FRAMES = 'meta length > 1400';

/** Lets the victim's OSD write only one block every few seconds. */
const throttleDisk = async ({ victim: { host } }: Roles): Promise<Repair> => {
  const { rdev } = statSync(host.disks[0]?.device ?? '');
  const device = `${rdev >> 8}:${rdev & 0xff}`;
  const users = await runOrThrow([
    'sh',
    '-c',
    'find /proc/[0-9]*/fd -lname "$0" 2> /dev/null; true',
    `${host.disks[0]?.device}`,
  ]);
  const groups = readFileSync(`/proc/${users.split('/')[2]}/cgroup`, 'utf8');
  const v1 = `/sys/fs/cgroup/blkio${/:blkio:(.*)/.exec(groups)?.[1]}/blkio.throttle.write_bps_device`;
  const v2 = `/sys/fs/cgroup${/^0::(.*)/m.exec(groups)?.[1]}/io.max`;
  const limit = (bytes: number) =>
    existsSync(v1) ? writeFileSync(v1, `${device} ${bytes}`) : writeFileSync(v2, `${device} wbps=${bytes || 'max'}`);
  limit(1_024);
  return async () => limit(0);
};

const freezeDaemons: Fault['start'] = async ({ victim }) => {
  await victim.host.runOrThrow('pkill -STOP --exact "ceph-(osd|mon|mgr)"');
  return () => victim.host.run('pkill -CONT --exact "ceph-(osd|mon|mgr)"');
};

/** The storage needs five minutes to accept a port again. A link comes last, because only the next test waits for it. */
const LINK_FAULTS: Record<string, Fault> = {
  'a host without its storage link': onStoragePort(''),
  'a port that loses packets': onStoragePort(LOSS),
  'a link that is down on both networks': onLink('both'),
  'a storage link that is down in one direction': onLink('storage', { isOneWay: true }),
  'a management link that is down': onLink('management'),
  'a link that loses packets': onLink('storage', { condition: LOSS }),
  'a link that drops large frames': onLink('storage', { condition: LARGE_FRAMES }),
};

const HOST_FAULTS: Record<string, Fault> = {
  'a link that passes only pings': onLink('storage', { condition: 'ip protocol tcp' }),
  'a port that drops large frames': onStoragePort(LARGE_FRAMES),
  'a hung system disk': {
    start: ({ victim: { host } }) => host.setSystemDiskHung(true).then(() => () => host.setSystemDiskHung(false)),
    getCause: ({ victim }) => ({ kind: 'disk', name: expect.stringContaining(victim.name) }),
    failsOver: true,
    whileFaulty: useOtherHosts,
  },
  'a very slow data disk': {
    start: throttleDisk,
    getCause: ({ victim }) => ({ kind: 'disk', name: `${victim.disk} on ${victim.name}` }),
  },
  'frozen Ceph daemons': { start: freezeDaemons, getCause: null, whileFaulty: () => getCluster().waitUntilHealthy() },
  'a dead host': {
    start: async ({ victim: { host } }) => {
      await host.setPartitioned(true).then(host.powerCut);
      return () => powerOn(host);
    },
    getCause: ({ victim }) => ({ kind: 'host', name: victim.name }),
    failsOver: true,
  },
};

const PART = process.env['TEST_FAULTS_PART'];
const FAULTS = { ...(PART !== 'hosts' && LINK_FAULTS), ...(PART !== 'links' && HOST_FAULTS) };

/** Injects and repairs a fault. Adds the IDs of the incidents that were shown to `shownIds`. */
const survive = async (title: string, roles: Roles, shownIds: Set<string>): Promise<string> => {
  const { start, getCause, failsOver = false, whileFaulty } = FAULTS[title] as Fault;
  const { victim, peer, witness } = roles;
  const cluster = getCluster();
  const api = createApi(witness.host);
  const undisturbed = (failsOver ? [peer, witness] : cluster.members).map(({ host }) => host);
  const processes = listGuestProcesses(undisturbed);
  const { id } = (await api.readVm(getTinyVm(victim))).metadata;
  const listCauses = async () => {
    const { incidents } = await api.readCluster();
    for (const incident of incidents) shownIds.add(incident.id);
    return incidents.map(({ cause }) => cause);
  };
  await expect.poll(listCauses, POLL).toEqual([]);

  const sinceMs = performance.now();
  const repair = await start(roles);
  const since = (): string => formatSeconds(performance.now() - sinceMs);
  try {
    const timeMove = waitForTinyWrite(failsOver ? [peer, witness] : [victim], id).then(since);
    if (getCause !== null) await expect.poll(listCauses, SHORT_POLL).toEqual([getCause(roles)]);
    log(`the incident named the cause after ${since()}, and the tiny guest wrote after ${await timeMove}`);
    await cluster.waitForWrites();
    await whileFaulty?.(roles);
    const healedAtMs = performance.now();
    await sleep(HOLD_MS);
    await cluster.waitForWrites();
    log(JSON.stringify((await api.readCluster()).incidents, null, 2));
    if (getCause !== null) expect(await listCauses()).toEqual([getCause(roles)]);
    await prepareScreenshot(witness).then((save) => save(`partial-failure-${title}`));
    expect(listGuestProcesses(undisturbed)).toEqual(expect.arrayContaining(processes));
    const describeGaps = (fromMs: number) =>
      [victim, peer, witness].map(({ writer }) => formatSeconds(findLongestGapMs(cluster.writes.list(writer), fromMs)));
    return `the Linux guests waited up to ${describeGaps(sinceMs).join(', ')}, and afterward up to ${describeGaps(healedAtMs).join(', ')}`;
  } finally {
    await repair();
  }
};

describe('partial failures on replicated storage', INSTALLATION, () => {
  for (const [title, { getCause }] of Object.entries(FAULTS))
    it(`survives ${title}`, async () => {
      const cluster = getCluster();
      const roles = await prepareFault(cluster);
      const listIncidentIds = async () => (await listIncidents(roles.witness)).map(({ id }) => id);
      const earlierIds = await listIncidentIds();
      const shownIds = new Set<string>();
      await step(title, () => survive(title, roles, shownIds));
      await step('verify', () => cluster.verify());
      // A host that returns must neither add an incident nor replace the one that the others have shown.
      const newIds = (await listIncidentIds()).filter((id) => !earlierIds.includes(id));
      if (getCause !== null) expect(newIds.map((id) => shownIds.has(id))).toEqual([true]);
    });
});
