/** The hosts of the drills with replicated storage, which a drill's tests share, and the checks that follow each fault. */
import path from 'node:path';
import { ClusterStatusSchema } from '@quorate/core/api/cluster';
import { vmKind } from '@quorate/core/api/vms';
import { CEPH_POOL } from '@quorate/core/storage/ceph';
import { StorageStatusSchema } from '@quorate/core/storage/schemas';
import { expect } from 'vitest';
import { parseJsonBody, sendHttpRequest } from '../harness/http';
import { repoRoot } from '../harness/paths';
import { assertHealthy } from '../harness/replicated-storage';
import { createSystemdHosts, type HostsOptions, INSTALL, type SystemdHost } from '../harness/systemd-hosts';
import { waitFor } from '../harness/wait-for';
import { FIRST_BYTE, findLostWrites, watchWrites } from './block-writers';
import { waitForVoters } from './install-steps';
import { log } from './test-hosts';

export const WAIT = { timeoutMs: 600_000, everyMs: 2_000 };
export const POLL = { timeout: WAIT.timeoutMs, interval: WAIT.everyMs };
/** Ceph depends on LVM, whose package scans the disks. In a container, that scan does not finish. */
export const SKIP_LVM_SCAN = 'dpkg-divert --local --no-rename --add /usr/sbin/lvm && ln -s /bin/true /usr/sbin/lvm';
export const INSTALL_NODE = `${SKIP_LVM_SCAN} && ${INSTALL} && echo 'node: { accel: tcg }' >> /etc/quorate/quorate.yaml`;
const DISK_BYTES = 3 * 2 ** 30;
/** The node's settings for the pool. The test uses them only to read the guests' disks. */
const CLIENT_CONFIG = '/var/lib/quorate/node/ceph/replicated.conf';
const RBD = `rbd --conf ${CLIENT_CONFIG} --id $(sed -n 's/^\\[client\\.\\(.*\\)]$/\\1/p' ${CLIENT_CONFIG}) --pool ${CEPH_POOL}`;

/** A replica, node and storage host. `disk` is the ID of its disk in use, and `writer` is the VM that it usually runs. */
export type Member = { readonly name: string; readonly writer: string; host: SystemdHost; disk: string };

type NamedHost = Pick<Member, 'host' | 'name'>;

/** Calls a tRPC query on a host's admin socket, which costs much less than a command in the container. */
const query = async (host: SystemdHost, procedure: string, input?: object): Promise<unknown> => {
  const response = await sendHttpRequest(
    { socketPath: path.join(host.getRootDir(), 'run/quorate/admin.sock') },
    {
      path: `/trpc/${procedure}${input ? `?input=${encodeURIComponent(JSON.stringify(input))}` : ''}`,
      timeoutMs: 30_000,
    },
  );
  if (response.status !== 200) throw new Error(`${procedure} on ${host.name} failed: ${response.text.slice(0, 500)}`);
  return (parseJsonBody(response) as { result: { data: unknown } }).result.data;
};

/** Returns the functions that use the API of one host. */
export const createApi = (host: SystemdHost) => ({
  query: (procedure: string, input?: object) => query(host, procedure, input),
  quorate: (command: string) => host.runOrThrow(`quorate ${command}`, WAIT),
  readStorage: async () => StorageStatusSchema.parse(await query(host, 'storage.status')),
  readCluster: async () => ClusterStatusSchema.parse(await query(host, 'cluster.status')),
  readVm: async (name: string) => vmKind.resourceSchema.parse(await query(host, 'vms.get', { name })),
});

/** Installs the packages, and makes each host a voter and a node. The command `invite` creates a join token. */
export const installCluster = async (
  members: readonly [NamedHost, ...NamedHost[]],
  invite = 'host add',
): Promise<void> => {
  const [{ host: first }, ...others] = members;
  await Promise.all(members.map(({ host }) => host.runOrThrow(INSTALL_NODE, WAIT)));
  await first.runOrThrow('systemctl enable --now quorated && quorated node enable', WAIT);
  for (const [index, { name, host }] of others.entries()) {
    const { invitation } = JSON.parse(await createApi(first).quorate(`${invite} --json`));
    await host.runOrThrow(`quorated join --invite ${invitation} --name ${name} --no-restart`, WAIT);
    await host.runOrThrow('systemctl enable --now quorated', WAIT);
    await waitForVoters(first, index + 2);
    await host.runOrThrow('quorated node enable', WAIT);
  }
};

/** Boots three members and by default a blank host, each with two empty disks. `install` then creates the cluster. */
export const createStorageCluster = async (
  packages: string,
  { hasBlankHost = true, ...options }: HostsOptions & { readonly hasBlankHost?: boolean } = {},
) => {
  const { hosts, bridgeNamespace, isReused, close } = await createSystemdHosts(hasBlankHost ? 4 : 3, log, {
    suite: 'trixie',
    ...options,
    packages,
    areNodes: true,
    hasCephPackages: true,
    diskSizes: [DISK_BYTES, DISK_BYTES],
    volumes: [`${path.join(repoRoot(), '.quorate/tools/tiny-linux.qcow2')}:/tiny-linux.qcow2:ro`],
  });
  const toMember = (index: number): Member => {
    const host = hosts[index] as SystemdHost;
    return { name: `quorate-${index}`, writer: `writer-${index}`, host, disk: host.disks[0]?.id ?? '' };
  };
  const members = [toMember(0), toMember(1), toMember(2)] as const;
  const api = createApi(members[0].host);
  const writes = watchWrites(hosts);
  const listDisks = () => members.map(({ name, disk }) => `${name}:${disk}`);

  /** Waits until each of the VMs has acknowledged several more writes. */
  const waitForWrites = async (vms: readonly string[] = members.map(({ writer }) => writer)): Promise<void> => {
    const waitForVm = (vm: string) => {
      const count = writes.list(vm).length;
      return waitFor(() => writes.list(vm).length >= count + 5, {
        ...WAIT,
        everyMs: 200,
        description: `${vm} to write`,
      });
    };
    await Promise.all(vms.map(waitForVm));
  };
  const waitUntilHealthy = () =>
    waitFor(async () => assertHealthy(await api.readStorage(), listDisks()), {
      ...WAIT,
      description: 'healthy storage',
    });
  /** Returns the blocks of a writer's volume. It needs only Ceph. */
  const readBlocks = (volume: string): Promise<string> => {
    const image = volume.replaceAll('@', '=').replace(/\.qcow2$/, '.rbd');
    const read = `${RBD} export --no-progress '${image}' /run/disk && tail -c +${FIRST_BYTE + 1} /run/disk | tr -d '\\0'`;
    return members[0].host.runOrThrow(`rm -f /run/disk && ${read}`, WAIT);
  };
  const checkDisk = async (vm: string): Promise<number> => {
    const acknowledged = writes.list(vm);
    const disk = await readBlocks((await api.readVm(vm)).status.disks[0]?.volume ?? '');
    expect(findLostWrites(acknowledged, disk), `the lost writes of ${vm}`).toEqual([]);
    return acknowledged.length;
  };
  /** A host that returns must kill the old process of a VM that has failed over. */
  const countProcesses = async (vm: string): Promise<number> => {
    const command = `pgrep --count --full '^[^ ]*qemu-system.* -name ${vm} '`;
    const results = await Promise.all(members.map(({ host }) => host.run(command)));
    return results.reduce((sum, { stdout }) => sum + Number(stdout), 0);
  };

  return {
    members,
    bridgeNamespace,
    isReused,
    hasStorageNetwork: options.hasStorageNetwork === true,
    hasFirmware: options.hasFirmware === true,
    blank: hosts[3] as SystemdHost,
    /** The API of the first member, whose host is never replaced. */
    api,
    writes,
    listDisks,
    readBlocks,
    waitForWrites,
    waitUntilHealthy,
    install: () => installCluster(members),
    /** Waits for three copies and running guests, and checks every acknowledged write. Returns a summary. */
    verify: async (): Promise<string> => {
      await waitForVoters(members[0].host, 3);
      await waitUntilHealthy();
      await waitForWrites();
      let count = 0;
      for (const { writer } of members) {
        await expect.poll(() => countProcesses(writer), POLL).toBe(1);
        count += await checkDisk(writer);
      }
      return `the storage is healthy, and has all ${count} flushed writes`;
    },
    printLogs: async (): Promise<void> => {
      const command = `for unit in quorated quorate-agent quorate-host 'quorate-ceph-*'; do journalctl --unit "$unit" --lines 40 --output cat; done`;
      for (const host of hosts) log(`===== ${host.name}\n${(await host.run(command)).stdout}`);
    },
    close: async (): Promise<void> => {
      writes.close();
      await close();
    },
  };
};
export type StorageCluster = Awaited<ReturnType<typeof createStorageCluster>>;
