/**
 * Measures what outages do to HA VMs on three Debian 13 hosts with replicated storage and default settings. Each host
 * runs a Linux guest that writes numbered blocks, and a `tiny` guest that shows the time of a failover without a boot.
 * The tests are independent. e2e/README.md describes how to keep the hosts between runs.
 */
import { availableParallelism, loadavg } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import type { SystemdHost } from '../harness/systemd-hosts';
import { waitFor } from '../harness/wait-for';
import { findLongestGapMs } from './block-writers';
import { type GuestWatch, listGuestProcesses, watchGuestProcesses } from './guest-processes';
import {
  findCephLeader,
  getTinyVm,
  listVms,
  placeGuests,
  powerOn,
  runOnEach,
  setUpCluster,
  UEFI_VM,
  waitForNodes,
} from './ha-cluster';
import { createApi, createStorageCluster, type Member, POLL, type StorageCluster, WAIT } from './storage-cluster';
import { formatSeconds, placeVm, waitForTinyWrite } from './storage-steps';
import { INSTALLATION, log, step, usePackages } from './test-hosts';

/** `isSilent` means that the old guests must be paused or gone before their copies write. */
type Fault = {
  readonly start: (host: SystemdHost) => Promise<void>;
  readonly end: (host: SystemdHost) => Promise<void>;
  readonly isSilent: boolean;
};

const LONG_OUTAGE_MS = Number(process.env['TEST_OUTAGE_SECONDS'] ?? 600) * 1_000;
/** This is longer than every delay of a takeover. */
const SHORT_OUTAGE_MS = Math.min(45_000, LONG_OUTAGE_MS);
const SWITCH_OUTAGE_MS = 120_000;
const RECONNECT_INTERVAL_MS = 10_000;
/** After a loss of quorum, a wrong failover could start this late. */
const RECONNECT_GRACE_MS = 70_000;
const LOAD_MINUTES = Number(process.env['TEST_LOAD_MINUTES'] ?? 0);
const LOAD_CPUS = Number(process.env['TEST_LOAD_CPUS'] ?? availableParallelism());

const signalDaemon = (signal: string) => `systemctl kill --kill-whom=main --signal=${signal} quorated`;
const CONTROL_PLANE_FAULTS = [
  // Both frozen processes are replaced within seconds.
  { title: 'freeze quorated', start: signalDaemon('STOP'), end: signalDaemon('CONT') },
  { title: 'freeze etcd', start: 'pkill -STOP --exact etcd', end: 'pkill -CONT --exact etcd || true' },
  { title: 'stop quorated and etcd', start: 'systemctl stop quorated', end: 'systemctl start quorated' },
];
/** The kernel of a container would reset the connections of its killed processes, which a host without power cannot. */
const POWER_CUT: Fault = {
  start: (host) => host.setPartitioned(true).then(host.powerCut),
  end: powerOn,
  isSilent: true,
};
const PARTITION: Fault = { start: (host) => host.setPartitioned(true), end: powerOn, isSilent: true };
const FREEZE: Fault = { start: (host) => host.setFrozen(true), end: (host) => host.setFrozen(false), isSilent: false };
const LOST_LINK: Fault = { start: (host) => host.setConnected('management', false), end: powerOn, isSilent: true };
/** A container has no power button. This is the job that systemd-logind starts when the button is pressed. */
const POWER_BUTTON = 'systemctl start --no-block --job-mode=replace-irreversibly poweroff.target';
const REBOOT = 'systemctl --no-block reboot';

const getPackages = usePackages();
let cluster: StorageCluster;

const listHosts = () => cluster.members.map(({ host }) => host);
const listOthers = (member: Member): Member[] => cluster.members.filter((other) => other !== member);
const listBoots = () => cluster.members.map(({ writer }) => cluster.writes.list(writer).at(-1)?.boot);
const since = (startedAtMs: number): string => formatSeconds(performance.now() - startedAtMs);
const describeLongestGap = (members: readonly Member[], sinceMs: number): string =>
  formatSeconds(Math.max(...members.map(({ writer }) => findLongestGapMs(cluster.writes.list(writer), sinceMs))));

/** Places the guests, makes `leader` the leader of etcd, and watches the guests' processes until the test ends. */
const prepare = async (focus: Member, leader = focus): Promise<GuestWatch> => {
  await placeGuests(cluster, focus);
  await cluster.api.quorate(`cluster leader --transfer ${leader.name} --yes`);
  await expect.poll(() => listGuestProcesses(listHosts()).map(({ vm }) => vm), POLL).toEqual(listVms(cluster));
  const watch = watchGuestProcesses(listHosts());
  onTestFinished(watch.close);
  return watch;
};

/** Checks that the members still run the same processes, and that none was paused. */
const expectUndisturbed = (watch: GuestWatch, members: readonly Member[] = cluster.members): void => {
  const isIncluded = ({ host }: { readonly host: string }) => members.some((member) => member.host.name === host);
  expect(listGuestProcesses(listHosts())).toEqual(expect.arrayContaining(watch.processes.filter(isIncluded)));
  expect(watch.observations.filter(isIncluded).filter(({ pausedMs }) => pausedMs > 0)).toEqual([]);
};

const interruptControlPlane = async (members: readonly Member[], lastOutageMs: number): Promise<string> => {
  const watch = await prepare(cluster.members[0]);
  const sinceMs = performance.now();
  for (const fault of CONTROL_PLANE_FAULTS)
    await step(fault.title, async () => {
      await runOnEach(members, fault.start);
      await sleep(fault === CONTROL_PLANE_FAULTS.at(-1) ? lastOutageMs : SHORT_OUTAGE_MS);
      await cluster.waitForWrites().finally(() => runOnEach(members, fault.end));
      await waitForNodes(cluster);
      expectUndisturbed(watch);
      return 'no guest was paused';
    });
  if (members.length > 1) await sleep(RECONNECT_GRACE_MS);
  expectUndisturbed(watch);
  expect(listGuestProcesses(listHosts())).toEqual(watch.processes);
  return `the longest time between two writes was ${describeLongestGap(cluster.members, sinceMs)}`;
};

const restartAgents = async (): Promise<string> => {
  const watch = await prepare(cluster.members[0]);
  for (const command of ['restart', 'kill --kill-whom=main --signal=KILL']) {
    await runOnEach(cluster.members, `systemctl ${command} quorate-agent`);
    await sleep(SHORT_OUTAGE_MS / 2);
    await waitForNodes(cluster);
    expectUndisturbed(watch);
  }
  return 'no guest was paused';
};

const interruptSwitches = async (): Promise<string> => {
  const watch = await prepare(cluster.members[0]);
  await Promise.all(listHosts().map((host) => host.setPartitioned(true)));
  await sleep(SWITCH_OUTAGE_MS);
  for (const [index, host] of listHosts().toReversed().entries()) {
    if (index > 0) await sleep(RECONNECT_INTERVAL_MS);
    await host.setPartitioned(false);
  }
  const sinceMs = performance.now();
  const hasWritten = ({ writer }: Member) => (cluster.writes.list(writer).at(-1)?.seenAtMs ?? 0) > sinceMs;
  await waitFor(() => cluster.members.every(hasWritten), { ...WAIT, everyMs: 100, description: 'all guests to write' });
  const duration = since(sinceMs);
  await waitForNodes(cluster);
  await sleep(RECONNECT_GRACE_MS);
  expect(listGuestProcesses(listHosts())).toEqual(watch.processes);
  const pausedMs = Math.max(...watch.observations.map((observation) => observation.pausedMs));
  return `guests were paused for up to ${formatSeconds(pausedMs)}, and all wrote ${duration} after the last host's return`;
};

/** Keeps a host faulty until all of its VMs run on other hosts. The host has both leaders, or neither. */
const failOver = async (fault: Fault, { hasLeaders = true } = {}): Promise<string> => {
  const { writes } = cluster;
  await cluster.waitUntilHealthy();
  const leader = await findCephLeader(cluster);
  const victim = hasLeaders ? leader : (listOthers(leader).at(-1) as Member);
  const survivors = listOthers(victim);
  const watch = await prepare(victim, leader);
  const old = watch.observations.filter(({ host }) => host === victim.host.name);
  const { id } = (await cluster.api.readVm(getTinyVm(victim))).metadata;
  const oldBoot = writes.list(victim.writer).at(-1)?.boot;

  const sinceMs = performance.now();
  await fault.start(victim.host);
  let tinyAtMs = 0;
  let linuxAtMs = 0;
  try {
    await waitForTinyWrite(survivors, id);
    tinyAtMs = performance.now();
    log(`the tiny guest wrote again after ${since(sinceMs)}`);
    const findWrite = () => writes.list(victim.writer).find((it) => it.seenAtMs > sinceMs && it.boot !== oldBoot);
    linuxAtMs = (await waitFor(findWrite, { ...WAIT, description: `${victim.writer} to write again` })).seenAtMs;
    const elsewhere = { state: 'running', node: expect.not.stringMatching(victim.name) };
    const { readVm } = createApi((survivors[0] as Member).host);
    await expect.poll(() => readVm(UEFI_VM), POLL).toMatchObject({ status: elsewhere });
  } finally {
    await fault.end(victim.host);
  }
  const gap = describeLongestGap(survivors, sinceMs);
  await expect.poll(() => listGuestProcesses([victim.host]), POLL).toEqual([]);
  await waitForNodes(cluster);

  expectUndisturbed(watch, survivors);
  expect(writes.list(victim.writer).filter(({ boot, seenAtMs }) => boot === oldBoot && seenAtMs > linuxAtMs)).toEqual(
    [],
  );
  if (fault.isSilent) expect(old.filter(({ ranAtMs }) => ranAtMs >= tinyAtMs)).toEqual([]);
  return (
    `the tiny guest wrote again after ${formatSeconds(tinyAtMs - sinceMs)}, and the Linux guest after ` +
    `${formatSeconds(linuxAtMs - sinceMs)}. The old guests ran last after ` +
    `${formatSeconds(Math.max(...old.map(({ ranAtMs }) => ranAtMs)) - sinceMs)}. Other guests waited up to ${gap} for a write`
  );
};

/** Emulated guests that boot take CPU time from all three hosts, so this time is closer to that of real hosts. */
const failOverTinyGuest = async (): Promise<string> => {
  await cluster.waitUntilHealthy();
  const victim = await findCephLeader(cluster);
  const [first, second] = listOthers(victim) as [Member, Member];
  await placeVm(cluster, getTinyVm(victim), victim);
  await placeVm(cluster, victim.writer, first);
  await placeVm(cluster, UEFI_VM, second);
  await cluster.api.quorate(`cluster leader --transfer ${victim.name} --yes`);
  await cluster.waitForWrites();
  const { id } = (await cluster.api.readVm(getTinyVm(victim))).metadata;
  const watch = watchGuestProcesses(listHosts());
  onTestFinished(watch.close);

  const sinceMs = performance.now();
  await POWER_CUT.start(victim.host);
  await waitForTinyWrite([first, second], id);
  const duration = since(sinceMs);
  await POWER_CUT.end(victim.host);
  await waitForNodes(cluster);
  expectUndisturbed(watch, [first, second]);
  return `the guest wrote again after ${duration}. Other guests waited up to ${describeLongestGap(cluster.members, sinceMs)} for a write`;
};

const shutDown = async (members: readonly Member[], command: string): Promise<string> => {
  const sinceMs = performance.now();
  // The shutdown can kill the command before it exits.
  await Promise.all(members.map(({ host }) => host.run(command)));
  await Promise.all(members.map(({ host }) => expect.poll(host.isOn, POLL).toBe(false)));
  return since(sinceMs);
};

const evacuate = async (member: Member, command: string): Promise<string> => {
  const watch = await prepare(member);
  const boots = listBoots();
  const sinceMs = performance.now();
  const duration = await shutDown([member], command);
  const { readVm } = createApi((listOthers(member)[0] as Member).host);
  for (const name of [UEFI_VM, getTinyVm(member), member.writer]) {
    const { state, lastMigration } = (await readVm(name)).status;
    expect({ name, state, from: lastMigration?.from }).toEqual({ name, state: 'running', from: member.name });
    expect(Date.parse(lastMigration?.finishedAt ?? '')).toBeGreaterThan(performance.timeOrigin + sinceMs);
  }
  await cluster.waitForWrites();
  expect(listBoots()).toEqual(boots);
  expectUndisturbed(watch, listOthers(member));
  const gap = describeLongestGap([member], sinceMs);
  await powerOn(member.host);
  await placeGuests(cluster, member);
  return `the host was off after ${duration}, and its Linux guest waited up to ${gap} for a write`;
};

const rebootAllHosts = async (): Promise<string> => {
  await prepare(cluster.members[0]);
  const duration = await shutDown(cluster.members, REBOOT);
  const sinceMs = performance.now();
  await Promise.all(listHosts().map(powerOn));
  await cluster.waitForWrites();
  return `all hosts were off after ${duration}, and all guests wrote ${since(sinceMs)} after the power-on`;
};

const runUnderLoad = async (): Promise<string> => {
  const watch = await prepare(cluster.members[0]);
  const startLoop = (members: readonly Member[], name: string, body: string) =>
    runOnEach(members, `systemd-run --collect --unit=test-load-${name} sh -c 'while :; do ${body}; done'`);
  onTestFinished(async () => void (await runOnEach(cluster.members, "systemctl stop 'test-load-*'")));
  await startLoop(
    cluster.members,
    'disk',
    'dd if=/dev/zero of=/var/tmp/load bs=1M count=16 conv=fsync status=none; sleep 1',
  );
  for (let cpu = 0; cpu < LOAD_CPUS; cpu++) await startLoop(cluster.members, `cpu-${cpu}`, ':');
  const sinceMs = performance.now();
  for (let minute = 1; minute <= LOAD_MINUTES; minute++) {
    await sleep(60_000);
    const pausedMs = Math.max(...watch.observations.map((observation) => observation.pausedMs));
    log(`minute ${minute}: the load average is ${loadavg()[0]}, and guests were paused for ${formatSeconds(pausedMs)}`);
    expect(listGuestProcesses(listHosts())).toEqual(watch.processes);
  }
  return `no VM failed over, and the longest time between two writes was ${describeLongestGap(cluster.members, sinceMs)}`;
};

/** Registers a test that ends with the checks of the storage and of the guests' writes. */
const itLosesNoWrite = (title: string, action: () => Promise<string>): void => {
  it(title, async () => {
    await step(title, action);
    await step('verify', () => cluster.verify());
  });
};

describe('high availability on replicated storage', { timeout: INSTALLATION.timeout + LOAD_MINUTES * 60_000 }, () => {
  let setUp: Promise<void> | undefined;
  const createCluster = async (): Promise<void> => {
    const options = { hasBlankHost: false, hasStorageNetwork: true, hasFirmware: true };
    cluster = await createStorageCluster(getPackages(), { ...options, name: process.env['TEST_HOSTS'] });
    await setUpCluster(cluster, getPackages());
  };
  // Unlike `beforeAll`, this hook does not run if `usePackages` skips the tests.
  beforeEach(() => {
    setUp ??= createCluster();
    return setUp;
  }, INSTALLATION.timeout);
  afterEach(async ({ task }) => {
    if (task.result?.state === 'fail') await cluster?.printLogs();
  }, WAIT.timeoutMs);
  afterAll(() => (process.env['TEST_KEEP_HOSTS'] === '1' ? cluster?.writes.close() : cluster?.close()), WAIT.timeoutMs);

  itLosesNoWrite('starts the guests', () => prepare(cluster.members[0]).then(() => cluster.api.quorate('vm list')));
  const part = process.env['TEST_HA_PART'];
  if (part !== 'failovers') {
    itLosesNoWrite('pauses no guest while the agents restart', restartAgents);
    itLosesNoWrite('pauses no guest while the control plane is down on one host', () =>
      interruptControlPlane([cluster.members[0]], SHORT_OUTAGE_MS),
    );
    itLosesNoWrite('pauses no guest while the control plane is down on all hosts', () =>
      interruptControlPlane(cluster.members, LONG_OUTAGE_MS),
    );
    itLosesNoWrite('continues the same processes after an outage of all switches', interruptSwitches);
    if (LOAD_MINUTES > 0) itLosesNoWrite('keeps all VMs in place under CPU and disk load', runUnderLoad);
  }
  if (part === 'outages') return;
  itLosesNoWrite('fails over after a power cut of the host with both leaders', () => failOver(POWER_CUT));
  itLosesNoWrite('fails over after a power cut of another host', () => failOver(POWER_CUT, { hasLeaders: false }));
  itLosesNoWrite('fails over a single VM after a power cut of the host with both leaders', failOverTinyGuest);
  itLosesNoWrite('fails over from a partitioned host', () => failOver(PARTITION));
  itLosesNoWrite('fails over from a frozen host', () => failOver(FREEZE));
  itLosesNoWrite('fails over from a host without its management link', () => failOver(LOST_LINK));
  itLosesNoWrite('migrates the VMs before a reboot', () => evacuate(cluster.members[0], REBOOT));
  itLosesNoWrite('migrates the VMs after the power button is pressed', () =>
    evacuate(cluster.members[1], POWER_BUTTON),
  );
  itLosesNoWrite('starts the VMs again after all hosts were rebooted together', rebootAllHosts);
});
