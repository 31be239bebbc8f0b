/**
 * Measures how soon three Debian 13 hosts with replicated storage and default settings return from outages, and checks
 * the incident that each one leaves. With `TEST_NETWORKS=1`, Ceph shares the management network. The tests are
 * independent, and print the measured times. With `QUORATE_PICTURES=1`, each saves a screenshot of the dashboard.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Cause } from '@quorate/core/health/cause';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { Network } from '../harness/systemd-hosts';
import { waitFor } from '../harness/wait-for';
import { findLongestGapMs } from './block-writers';
import {
  dropPackets,
  listIncidents,
  prepareFault,
  prepareScreenshot,
  type Roles,
  useFaultCluster,
  useOtherHosts,
} from './fault-steps';
import { listGuestProcesses, watchGuestProcesses } from './guest-processes';
import { listVms, powerOn, runOnEach, waitForNodes } from './ha-cluster';
import { createApi, type Member, POLL, WAIT } from './storage-cluster';
import { formatSeconds } from './storage-steps';
import { INSTALLATION, log, step } from './test-hosts';

/** The times of a fault are Unix milliseconds. */
type Period = { readonly fromMs: number; readonly toMs: number };
type Outcome = {
  readonly summary: string;
  /** The one incident that the fault must leave, or null if it must leave none. */
  readonly incident: (Period & { readonly cause: Partial<Cause>; readonly isOptional?: boolean }) | null;
  /** The incidents that preceded the fault, if the test's preparation has added one. */
  readonly earlierIds?: readonly string[];
};
type Context = Roles & { readonly look: (member?: Member) => Promise<void> };

const HAS_STORAGE_NETWORK = process.env['TEST_NETWORKS'] !== '1';
const CEPH_NETWORK: Network = HAS_STORAGE_NETWORK ? 'storage' : 'management';
const FAST = { ...WAIT, timeoutMs: 240_000, everyMs: 100 };
const FLAP_MS = { down: 5_000, up: 10_000 };
const MAX_FLAPS = 12;
/** A writer pauses for one second between two writes. */
const STALL_MS = 3_500;
/** An incident is dated from the last sign of life, which can precede the fault by this much. */
const EARLY_START_MS = 15_000;

const getCluster = useFaultCluster({ hasStorageNetwork: HAS_STORAGE_NETWORK });

const listHosts = () => getCluster().members.map(({ host }) => host);
const since = (startedAtMs: number): string => formatSeconds(performance.now() - startedAtMs);
const listGapsMs = (members: readonly Member[], sinceMs: number): number[] =>
  members.map(({ writer }) => findLongestGapMs(getCluster().writes.list(writer), sinceMs));
const describeGaps = (members: readonly Member[], sinceMs: number): string =>
  listGapsMs(members, sinceMs).map(formatSeconds).join(', ');

/** Returns how long each member's Linux guest needs to acknowledge its next write. */
const timeWrites = async (members: readonly Member[]): Promise<string> => {
  const sinceMs = performance.now();
  const timeWrite = async ({ writer }: Member): Promise<string> => {
    const findWrite = () =>
      getCluster()
        .writes.list(writer)
        .find(({ seenAtMs }) => seenAtMs > sinceMs);
    return formatSeconds((await waitFor(findWrite, { ...FAST, description: `${writer} to write` })).seenAtMs - sinceMs);
  };
  return (await Promise.all(members.map(timeWrite))).join(', ');
};

/** Returns how long it takes until each member can read from etcd. The reads overlap, because one can wait for long. */
const timeQuorum = async (members: readonly Member[]): Promise<string> => {
  const sinceMs = performance.now();
  const timeRead = async ({ host, name }: Member): Promise<string> => {
    let duration: string | null = null;
    const read = () => {
      const onRead = () => (duration ??= since(sinceMs));
      createApi(host)
        .query('kv.list', {})
        .then(onRead, () => null);
      return duration;
    };
    return waitFor(read, { ...FAST, everyMs: 400, description: `${name} to have a quorum` });
  };
  return (await Promise.all(members.map(timeRead))).join(', ');
};

/** Returns the function that checks that all guests still have their processes, and tells if one was paused. */
const watchGuests = (): (() => { readonly wasPaused: boolean }) => {
  const watch = watchGuestProcesses(listHosts());
  onTestFinished(watch.close);
  return () => {
    expect.soft(listGuestProcesses(listHosts())).toEqual(watch.processes);
    return { wasPaused: watch.observations.some(({ pausedMs }) => pausedMs > 0) };
  };
};

/** Disconnects all hosts once for each duration. With `apartMs`, they return one after the other. */
const interruptNetwork =
  (durationsMs: readonly number[], { apartMs = 0 } = {}) =>
  async ({ victim, peer, witness, look }: Context): Promise<Outcome> => {
    const members = [witness, peer, victim];
    const setPartitioned = (group: readonly Member[], isPartitioned: boolean) =>
      Promise.all(group.map(({ host }) => host.setPartitioned(isPartitioned)));
    const reconnect = async (group: readonly Member[]): Promise<void> => {
      await setPartitioned(group, false);
      const [quorum, writes] = await Promise.all([timeQuorum(group), timeWrites(group)]);
      log(`${group.map(({ name }) => name).join(', ')}: a quorum after ${quorum}, and writes after ${writes}`);
    };
    onTestFinished(async () => void (await setPartitioned(members, false)));
    const expectSameGuests = watchGuests();
    const fromMs = Date.now();
    for (const durationMs of durationsMs) {
      await setPartitioned(members, true);
      const isLongest = durationMs === Math.max(...durationsMs);
      await Promise.all([sleep(durationMs), isLongest && sleep(25_000).then(() => look())]);
      log(`the network was down for ${formatSeconds(durationMs)}`);
      if (apartMs === 0) await reconnect(members);
      else {
        await setPartitioned([witness], false).then(() => sleep(apartMs));
        await Promise.all([reconnect([witness, peer]), sleep(apartMs).then(() => reconnect([victim]))]);
      }
      await sleep(3_000);
    }
    const toMs = Date.now();
    await waitForNodes(getCluster());
    expectSameGuests();
    return { summary: 'no guest restarted', incident: { cause: { kind: 'cluster' }, fromMs, toMs } };
  };

const flapLink = async ({ victim, peer, witness, look }: Context): Promise<Outcome> => {
  const members = [victim, peer, witness];
  const fromMs = Date.now();
  const startedAtMs = performance.now();
  onTestFinished(() => victim.host.setPartitioned(false));
  let calmFlaps = 0;
  let stalledUntil = '';
  let picture: Promise<void> | undefined;
  for (let flap = 0; flap < MAX_FLAPS && calmFlaps < 3; flap++) {
    const sinceMs = performance.now();
    await victim.host.setConnected(CEPH_NETWORK, false).then(() => sleep(FLAP_MS.down));
    await victim.host.setConnected(CEPH_NETWORK, true).then(() => sleep(FLAP_MS.up));
    const isWaiting = ({ writer }: Member) =>
      performance.now() - (getCluster().writes.list(writer).at(-1)?.seenAtMs ?? 0) > STALL_MS;
    const isStalled = members.some(isWaiting) || Math.max(...listGapsMs(members, sinceMs)) > STALL_MS;
    log(`until ${since(startedAtMs)}, the guests waited up to ${describeGaps(members, sinceMs)}`);
    calmFlaps = isStalled ? 0 : calmFlaps + 1;
    if (isStalled) stalledUntil = since(startedAtMs);
    if (calmFlaps === 2) picture ??= look();
  }
  const toMs = Date.now();
  await (picture ?? look());
  expect.soft(calmFlaps, 'the flaps without a stall').toBe(3);
  const cause = { kind: 'link', name: expect.stringContaining(victim.name) } as const;
  return { summary: `the last flap with a stall ended after ${stalledUntil}`, incident: { cause, fromMs, toMs } };
};

const freezeProcesses = async ({ victim, look }: Context): Promise<Outcome> => {
  const expectSameGuests = watchGuests();
  const fromMs = Date.now();
  const startedAtMs = performance.now();
  const durations: string[] = [];
  for (const unit of ['quorate-agent', 'quorated', 'quorate-host']) {
    const readPid = async () => Number(await victim.host.runOrThrow(`systemctl show --value -p MainPID ${unit}`));
    const pid = await readPid();
    expect(pid, unit).toBeGreaterThan(0);
    const sinceMs = performance.now();
    await victim.host.runOrThrow(`kill -STOP ${pid}`);
    const isReplaced = async () => ![0, pid].includes(await readPid());
    await waitFor(isReplaced, { timeoutMs: 120_000, everyMs: 1_000, description: `${unit} to restart` }).finally(() =>
      victim.host.run(`kill -CONT ${pid}`),
    );
    durations.push(`${unit} after ${since(sinceMs)}`);
    if (unit === 'quorate-agent') await look();
    await waitForNodes(getCluster());
  }
  await getCluster().waitForWrites();
  expect.soft(expectSameGuests()).toEqual({ wasPaused: false });
  return {
    summary: `restarted ${durations.join(', ')}. The guests waited up to ${describeGaps(getCluster().members, startedAtMs)}`,
    incident: { cause: { kind: 'host', name: victim.name }, fromMs, toMs: Date.now(), isOptional: true },
  };
};

const hangSystemDisk = async (context: Context): Promise<Outcome> => {
  const { victim, witness, look } = context;
  const fromMs = Date.now();
  const sinceMs = performance.now();
  await victim.host.setSystemDiskHung(true);
  try {
    const { quorate } = createApi(witness.host);
    const snapshot = `${witness.writer} during-${fromMs % 100_000}`;
    await Promise.all([useOtherHosts(context), quorate(`vm snapshot create ${snapshot}`)]);
    await quorate(`vm snapshot delete ${snapshot} --yes`);
    const summary = `all operations succeeded after ${since(sinceMs)}`;
    await expect.poll(async () => (await createApi(witness.host).readCluster()).incidents, POLL).not.toEqual([]);
    await look();
    const cause = { kind: 'disk', name: expect.stringContaining(victim.name) } as const;
    return { summary, incident: { cause, fromMs, toMs: Date.now() } };
  } finally {
    await victim.host.setSystemDiskHung(false);
  }
};

/** The switch drops the packets of a client's open connections, like a firewall that has lost its state. */
const silenceConnection = async ({ victim, peer, witness, look }: Context): Promise<Outcome> => {
  const { quorate, readCluster } = createApi(witness.host);
  const { plaintext } = JSON.parse(await quorate('token create watcher --role admin --ttl 1h --json'));
  const target = `--endpoint https://${victim.host.address}:8080 --ca-fingerprint ${(await readCluster()).caFingerprint}`;
  await quorate('kv put silent first');
  const watch = `quorate ${target} --token ${plaintext} kv get --watch silent`;
  await peer.host.runOrThrow(`systemd-run --collect --unit=test-watch -p StandardOutput=truncate:/run/watch ${watch}`);
  onTestFinished(async () => void (await peer.host.run('systemctl stop test-watch')));
  const waitForValue = (value: string) =>
    peer.host.runOrThrow(`until grep -q ${value} /run/watch; do sleep 0.1; done`, { timeoutMs: FAST.timeoutMs });
  await waitForValue('first');
  const sockets = await peer.host.runOrThrow('ss -Htn state established dport = :8080');
  const ports = [...sockets.matchAll(/:(\d+)\s+\S+:8080/g)].map(([, port]) => port).join(', ');
  const matches = [`tcp sport { ${ports} } tcp dport 8080`, `tcp sport 8080 tcp dport { ${ports} }`];
  const repair = await dropPackets(getCluster(), 'management', matches);
  onTestFinished(async () => void (await repair()));
  const sinceMs = performance.now();
  await quorate('kv put silent second');
  await waitForValue('second');
  const summary = `the stream continued after ${since(sinceMs)}`;
  await look();
  return { summary, incident: null };
};

const stopControlPlane = async ({ look }: Context): Promise<Outcome> => {
  const { members } = getCluster();
  const expectSameGuests = watchGuests();
  const fromMs = Date.now();
  const sinceMs = performance.now();
  await runOnEach(members, 'systemctl stop quorated');
  await sleep(45_000);
  const toMs = Date.now();
  const [, quorum] = await Promise.all([runOnEach(members, 'systemctl start quorated'), timeQuorum(members)]);
  await look();
  await waitForNodes(getCluster());
  expect.soft(expectSameGuests()).toEqual({ wasPaused: false });
  return {
    summary: `a quorum ${quorum} after the start. The guests waited up to ${describeGaps(members, sinceMs)}`,
    incident: { cause: { kind: 'cluster' }, fromMs, toMs },
  };
};

const cutPower = ({ host }: Member) => host.setPartitioned(true).then(host.powerCut);

/** Kills the source of the second automatic migration with one network, and its target with two. */
const killDuringBalancing = async ({ victim, witness, look }: Context): Promise<Outcome> => {
  const cluster = getCluster();
  const { members } = cluster;
  // Automatic balancing spares a VM that was migrated recently, as the other guests may have been.
  const spares = ['spare-0', 'spare-1', 'spare-2'];
  for (const name of spares)
    await cluster.api.quorate(`vm create ${name} --image tiny --memory 256M --node ${victim.name}`);
  onTestFinished(async () => {
    await Promise.all(listHosts().map(powerOn));
    await waitForNodes(cluster);
    for (const name of spares) await cluster.api.quorate(`vm stop ${name} --force && quorate vm delete ${name} --yes`);
  }, WAIT.timeoutMs);
  const vms = [...listVms(cluster), ...spares].sort();
  const listRunning = () => listGuestProcesses(listHosts()).map(({ vm }) => vm);
  await cutPower(victim);
  await expect.poll(listRunning, POLL).toEqual(vms);
  await powerOn(victim.host);
  await waitForRecovery(witness);
  const earlier = await listIncidents(witness);

  const sinceMs = performance.now();
  const listArrivals = () => listGuestProcesses([victim.host]);
  await waitFor(() => listArrivals()[0], { timeoutMs: 1_200_000, everyMs: 2_000, description: 'the first migration' });
  log(`the repaired host got its first VM ${since(sinceMs)} after the incident`);
  await waitFor(() => listArrivals()[1], { ...WAIT, everyMs: 200, description: 'the second migration' });
  const moving = listRunning().find((vm, index, all) => vm === all[index + 1]);
  const source = members.find(
    (member) => member !== victim && listGuestProcesses([member.host]).some(({ vm }) => vm === moving),
  );
  if (source === undefined) throw new Error('the migration finished before a host could be killed');
  const killed = HAS_STORAGE_NETWORK ? victim : source;
  const survivor = members.find((member) => member !== victim && member !== source) as Member;
  const fromMs = Date.now();
  const killedAtMs = performance.now();
  await cutPower(killed);
  await expect.poll(listRunning, POLL).toEqual(vms);
  const summary = `${killed.name} died while ${moving} left ${source.name}, and all VMs ran after ${since(killedAtMs)}`;
  await cluster.waitForWrites();
  await look(survivor);
  const toMs = Date.now();
  await powerOn(killed.host);
  await waitForRecovery(witness);
  for (const name of vms)
    await expect.poll(() => cluster.api.readVm(name), POLL).toMatchObject({ status: { state: 'running', task: null } });
  expect(listRunning()).toEqual(vms);
  log(await cluster.api.quorate('task list'));
  const ids = earlier.map(({ id }) => id);
  return { summary, earlierIds: ids, incident: { cause: { kind: 'host', name: killed.name }, fromMs, toMs } };
};

/** Waits until the storage is healthy and no incident is open. */
const waitForRecovery = async (member: Member): Promise<void> => {
  await waitForNodes(getCluster());
  await getCluster().waitUntilHealthy();
  await expect.poll(async () => (await createApi(member.host).readCluster()).incidents, POLL).toEqual([]);
};

const expectIncident = async ({ witness }: Roles, earlierIds: readonly string[], expected: Outcome['incident']) => {
  await waitForRecovery(witness);
  const incidents = (await listIncidents(witness)).filter(({ id }) => !earlierIds.includes(id));
  for (const { id } of incidents) log(await createApi(witness.host).quorate(`incident show ${id} --json`));
  if (expected === null || (expected.isOptional && incidents.length === 0)) return expect(incidents).toEqual([]);
  const { cause, fromMs, toMs } = expected;
  log(`the fault lasted from ${new Date(fromMs).toISOString()} to ${new Date(toMs).toISOString()}`);
  expect(incidents).toMatchObject([{ cause, until: expect.any(String) }]);
  for (const { since: start, until: end } of incidents) {
    expect(Date.parse(start), 'the start').toBeGreaterThan(fromMs - EARLY_START_MS);
    expect(Date.parse(start), 'the start').toBeLessThan(toMs);
    expect(Date.parse(`${end}`), 'the end').toBeGreaterThan(expected.isOptional ? fromMs : toMs - EARLY_START_MS);
  }
};

/** The storage needs five minutes to accept a link again, so the link that flaps comes last. */
const OUTAGES: Record<string, (context: Context) => Promise<Outcome>> = {
  'a long network outage whose hosts return 20 seconds apart': interruptNetwork([110_000], { apartMs: 20_000 }),
  'repeated network outages': interruptNetwork([7_000, 14_000, 55_000]),
  'frozen processes': freezeProcesses,
  'a hung disk during operations on other hosts': hangSystemDisk,
  'a silent client connection': silenceConnection,
  'an outage of the whole control plane': stopControlPlane,
  'a power cut while a repaired host gets its share of the VMs': killDuringBalancing,
  'a flapping link': flapLink,
};

describe(`outages with ${HAS_STORAGE_NETWORK ? 'two networks' : 'one network'}`, INSTALLATION, () => {
  for (const [title, run] of Object.entries(OUTAGES))
    it(`recovers from ${title}`, async () => {
      const cluster = getCluster();
      const roles = await prepareFault(cluster);
      const ids = (await listIncidents(roles.witness)).map(({ id }) => id);
      const saveOnWitness = await prepareScreenshot(roles.witness);
      const look = async (member = roles.witness): Promise<void> => {
        log((await member.host.run('quorate status 2>&1')).stdout);
        const save = member === roles.witness ? saveOnWitness : await prepareScreenshot(member);
        await save(`outage-${HAS_STORAGE_NETWORK ? 2 : 1}-${title}`);
      };
      log(`${title}: ${roles.victim.name} has both leaders`);
      const { summary, incident, earlierIds = ids } = await run({ ...roles, look });
      log(`${title}: ${summary}`);
      await step('verify', cluster.verify);
      await expectIncident(roles, earlierIds, incident);
    });
});
