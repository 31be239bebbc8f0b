/**
 * Tests VM failover on real hosts, with KVM, the packaged agent and Linux's NFS server. Quorate and the server use
 * their default timers. The steps share their hosts and VMs, because every boot takes a long time under emulation.
 */
import { createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { findCommand, readDocumentedCommands } from '../documents/commands';
import { addLinuxImage, LINUX_GUEST } from '../harness/linux-guests';
import { createVmHelpers } from '../harness/node-host';
import { STEP_TIMEOUT_MS } from '../harness/real-hosts/host-shell';
import type { NfsServer, RealNode } from '../harness/real-hosts/roles';
import { useRealHosts } from '../harness/real-hosts/use-real-hosts';
import { expectSuccess } from '../harness/run-command';
import { type NewVmSpec, runVmRequest, TINY_GUEST, toNewVm } from '../harness/vm-requests';

/** The mount options of each pool. Each pool has a `tiny` guest with the pool's name. */
const POOLS = { nfs42: 'defaults', nfs41: 'vers=4.1', nfs3: 'vers=3' };
const POOL_NAMES = Object.keys(POOLS);
const HA_POOLS = ['nfs42', 'nfs41'];

const RECORD_BYTES = 4_096;
/** The records start behind the partitions of the image, so that writing them allocates new qcow2 clusters. */
const FIRST_BLOCK = (64 * 2 ** 20) / RECORD_BYTES;
const MIN_RECORDS = 40;
/** Writes each number to its own block, and prints the number after the block has been flushed. */
const WRITER = `i=0; while echo $i | dd of=/dev/vda bs=${RECORD_BYTES} seek=$((${FIRST_BLOCK} + i)) conv=sync,notrunc,fsync status=none; do echo "flushed $i."; i=$((i + 1)); done`;

describe('VMs on NFS', { timeout: 4 * STEP_TIMEOUT_MS }, () => {
  const getHosts = useRealHosts('nfs-failover', { block: 171, story: true });
  let nfs: NfsServer;
  let first: RealNode;
  let second: RealNode;

  const replica = () => getHosts().cluster.replica(0);
  const api = () => createVmHelpers(replica());
  const getId = async (name: string) => (await api().vm(name)).metadata.id;
  const request = (procedure: string, input: object) =>
    runVmRequest(replica(), { procedure: `vms.${procedure}`, input }, STEP_TIMEOUT_MS);
  const runCli = async (command: string) =>
    expectSuccess(command, await replica().quorate(command.split(' '), { timeoutMs: STEP_TIMEOUT_MS }));
  const create = (name: string, host: RealNode, spec: NewVmSpec) =>
    request('create', toNewVm(name, { ...TINY_GUEST, node: host.name, nics: [], ...spec }));
  const waitUntilReady = ({ name }: RealNode) =>
    getHosts().waitFor(async () => (await api().getNodeState(name)) === 'ready', `node ${name} to be ready`);
  const listUnusablePools = async () => {
    const { healthChecks } = await getHosts().cluster.status(replica());
    const text = JSON.stringify(healthChecks.filter(({ code }) => code === 'POOL_UNUSABLE'));
    return POOL_NAMES.filter((pool) => text.includes(pool));
  };

  /** Waits until the last line on the console of a `tiny` guest contains `text`. */
  const waitForConsole = async (host: RealNode, name: string, text: string) =>
    host.run(`until tail -n 1 ${host.getVmDir(await getId(name))}/console.log | grep '${text}'; do sleep 1; done`);
  const waitForBoot = (host: RealNode, name: string) => waitForConsole(host, name, 'gnore the button');
  /** Types commands into a `tiny` guest: C increments its counter, W writes the counter to disk, and D reads it. */
  const type = async (host: RealNode, name: string, { keys, until }: { keys: string; until: string }) =>
    host.typeInGuest(await getId(name), keys, until);

  /** Returns the checksum and the modification time of each `tiny` guest's disk, as the server stores it. */
  const fingerprintDisks = async (): Promise<Record<string, string>> => {
    const entries = POOL_NAMES.map(async (name) => {
      const file = `/srv/${name}/${(await api().vmStatus(name)).disks[0]?.volume}`;
      return [name, await nfs.run(`md5sum ${file}; stat -c %y ${file}`)];
    });
    return Object.fromEntries(await Promise.all(entries));
  };

  /** Returns the NFS version of each write that a host's kernel is still trying to send. */
  const listQueuedWrites = async (host: RealNode): Promise<string[]> =>
    (await host.run('cat /sys/kernel/debug/sunrpc/rpc_clnt/*/tasks')).match(/nfsv\d(?= WRITE)/g)?.sort() ?? [];

  /** Waits until the VM has failed over in one attempt, and prints the times. Returns what the start has waited for. */
  const expectFailover = async (name: string, to: RealNode, fault: { kind: string; atMs: number }) => {
    const messages = new Set<string>();
    const listEvents = async () => (await api().events(name)).filter(({ at }) => Date.parse(at) > fault.atMs);
    await getHosts().waitFor(async () => {
      const { state, detail } = await api().vmStatus(name);
      if (state === 'starting' && detail !== null) messages.add(detail);
      return (await listEvents()).some(({ type }) => type === 'vm.started');
    }, `VM ${name} to fail over`);
    const events = await listEvents();
    const times = events.map(({ type, at }) => `${type} after ${Math.round((Date.parse(at) - fault.atMs) / 1_000)} s`);
    process.stderr.write(`${fault.kind}, VM ${name}: ${times.join(', ')}\n`);
    expect(events.filter(({ type }) => type === 'vm.restarted')).toHaveLength(1);
    expect(await api().vmStatus(name)).toMatchObject({ node: to.name, state: 'running' });
    expect(await to.qmp(await getId(name), 'query-kvm')).toMatchObject({ enabled: true });
    return [...messages].join();
  };

  it('run under KVM on two hosts that mount one server', async () => {
    const { cluster, addNfsServer, addNode } = getHosts();
    await cluster.bootstrap();
    [nfs, first, second] = await Promise.all([addNfsServer(), addNode('h1'), addNode('h2')]);
    for (const [pool, options] of Object.entries(POOLS)) {
      const source = await nfs.addExport(pool);
      await Promise.all([first, second].map((host) => host.mountNfs(source, `/mnt/${pool}`, options)));
      const documented = findCommand(readDocumentedCommands(), 'quorate storage create nas');
      await runCli(
        documented
          .replace('quorate ', '')
          .replaceAll(/nas|vms/g, pool)
          .replaceAll('host-', 'h'),
      );
      await create(pool, first, { pool, ha: HA_POOLS.includes(pool) });
      await waitForBoot(first, pool);
      await type(first, pool, { keys: 'CW', until: 'disk 1' });
    }
    expect(await first.run('grep /mnt/nfs42 /proc/mounts')).toContain('vers=4.2');
    await expect(create('unsafe', first, { pool: 'nfs3', ha: true })).rejects.toThrow(/NFS/);
    expect(await first.qmp(await getId('nfs42'), 'query-kvm')).toMatchObject({ enabled: true });
  });

  it('receive no late write from a partitioned host on NFS 4.2 and 4.1, but do on NFS 3', async () => {
    const { waitFor } = getHosts();
    const { pid: controlPid } = await api().vmStatus('nfs3');
    const fault = { kind: 'partition', atMs: Date.now() };
    await first.partition();
    await Promise.all(POOL_NAMES.map((name) => type(first, name, { keys: 'CW', until: 'count 2' })));
    await waitFor(async () => (await listQueuedWrites(first)).includes('nfsv3'), 'a queued write on NFS 3');
    // NFS 3 is the control, which shows that this test detects a late write. Its VM cannot have HA, so the test kills
    // QEMU as the watchdog would.
    await first.run(`kill -KILL ${controlPid}`);
    const [progress] = await Promise.all(HA_POOLS.map((name) => expectFailover(name, second, fault)));
    expect(progress).toContain('waiting for storage pool nfs42 to release the disk lock');
    for (const name of HA_POOLS) {
      await waitForBoot(second, name);
      await type(second, name, { keys: 'D', until: 'disk 1' });
      await type(second, name, { keys: 'CCCW', until: 'disk 3' });
    }
    const before = await fingerprintDisks();
    expect(await listQueuedWrites(first)).toEqual(['nfsv3', 'nfsv4', 'nfsv4']);

    await first.heal();
    for (const pool of POOL_NAMES) await first.run(`stat -f /mnt/${pool}; sync -f /mnt/${pool} || true`);
    await waitFor(async () => (await listQueuedWrites(first)).length === 0, 'the queued writes to finish');
    await waitUntilReady(first);

    const after = await fingerprintDisks();
    expect(POOL_NAMES.filter((name) => after[name] !== before[name])).toEqual(['nfs3']);
    for (const name of HA_POOLS) await type(second, name, { keys: 'D', until: 'disk 3' });
  });

  it('keep every flushed write of a Linux guest whose host loses power', async () => {
    await addLinuxImage(replica());
    await create('linux', second, { ...LINUX_GUEST, pool: 'nfs42', ha: true, diskSize: '1GiB' });
    const id = await getId('linux');
    // The host's own console is stored outside the host, so the acknowledgments survive the power cut.
    await second.run(`tail -n 0 -f ${second.getVmDir(id)}/console.log >/dev/ttyS0 2>&1 &`);
    await second.runInGuest(id, `(${WRITER} &)`);
    const countFlushed = () =>
      Number(
        second
          .readConsole()
          .match(/(?<=flushed )\d+(?=\.)/g)
          ?.at(-1) ?? -1,
      ) + 1;
    await getHosts().waitFor(() => countFlushed() >= MIN_RECORDS, 'the guest to write');

    const fault = { kind: 'power cut', atMs: Date.now() };
    await second.cutPower();
    await Promise.all(['linux', ...HA_POOLS].map((name) => expectFailover(name, first, fault)));

    const count = countFlushed();
    const records = Array.from({ length: count }, (_, index) => `${index}\n`.padEnd(RECORD_BYTES, '\0'));
    const read = `dd if=/dev/vda bs=${RECORD_BYTES} skip=${FIRST_BLOCK} count=${count} status=none | md5sum`;
    const [checksum] = await Promise.all([first.runInGuest(id, read), second.powerOn()]);
    expect(checksum).toContain(createHash('md5').update(records.join('')).digest('hex'));
    await request('stop', { name: 'linux', force: true });
    await waitUntilReady(second);
    expect(await second.run('pgrep -c qemu-system || true')).toBe('0');
  });

  it('wait for a stopped NFS server, while their nodes and other pools keep working', async () => {
    const { waitFor } = getHosts();
    await waitFor(async () => (await listUnusablePools()).length === 0, 'all pools to be usable');
    for (const name of HA_POOLS) await waitForBoot(first, name);
    const { pid } = await api().vmStatus('nfs42');
    const stoppedAtMs = Date.now();
    const listOutages = async ({ name }: RealNode) =>
      (await api().events(name)).filter(({ type, at }) => type === 'node.not-ready' && Date.parse(at) > stoppedAtMs);

    await nfs.stop();
    for (const name of HA_POOLS) await type(first, name, { keys: 'CW', until: 'count 1' });
    await waitFor(async () => (await listUnusablePools()).length === POOL_NAMES.length, 'an alert for every pool');
    expect(await listOutages(second)).toEqual([]);
    await second.run('systemctl restart quorate-agent');
    await waitUntilReady(second);
    for (const host of [first, second]) {
      await create(`local-${host.name}`, host, { pool: 'local' });
      await waitForBoot(host, `local-${host.name}`);
    }

    await nfs.start();
    for (const name of HA_POOLS) await waitForConsole(first, name, 'disk 1');
    await waitFor(async () => (await listUnusablePools()).length === 0, 'the alerts to clear');
    await waitFor(async () => (await api().vmStatus('nfs42')).state === 'running', 'the VM to be reported as running');
    expect(await api().vmStatus('nfs42')).toMatchObject({ node: first.name, pid });
    expect(await listOutages(first)).toEqual([]);
  });

  it('fail over without a late write if only their node loses the NFS server', async () => {
    const { waitFor } = getHosts();
    const fault = { kind: 'lost pool', atMs: Date.now() };
    // The neighbor entry names a MAC address that no host has.
    await first.run(`ip neighbor replace ${nfs.address} lladdr 02:00:00:00:00:01 dev eth0`);
    for (const name of HA_POOLS) await type(first, name, { keys: 'CW', until: 'count 2' });
    await Promise.all(HA_POOLS.map((name) => expectFailover(name, second, fault)));
    const before = await fingerprintDisks();
    expect(await listQueuedWrites(first)).toEqual(['nfsv4', 'nfsv4']);

    await first.run(`ip neighbor delete ${nfs.address} dev eth0`);
    await waitFor(async () => (await listQueuedWrites(first)).length === 0, 'the queued writes to finish');
    expect(await fingerprintDisks()).toEqual(before);
  });

  it('migrate live to the recovered node, and write there', async () => {
    await getHosts().waitFor(async () => (await listUnusablePools()).length === 0, 'the alerts to clear');
    await waitForBoot(second, 'nfs42');
    await type(second, 'nfs42', { keys: 'CCCCCCW', until: 'disk 6' });
    await runCli(`vm migrate nfs42 --to ${first.name} --live-only`);
    await type(first, 'nfs42', { keys: 'D', until: 'disk 6' });
    await type(first, 'nfs42', { keys: 'CW', until: 'disk 7' });
  });
});
