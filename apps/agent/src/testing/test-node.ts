/** Test helpers for a node that runs real QEMU processes with the tiny test guest, without a cluster. */
import { execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { NodeNetworkConfigSchema } from '@quorate/core/config/node-network-schema';
import type { NodeCall } from '@quorate/core/nodes/link';
import type { VmSpec, VmStatus, Volume } from '@quorate/core/vms/vm';
import { type StartTurns, vmCalls, vmRequests, vmStreams } from '@quorate/core/vms/vm-calls';
import { detachedLauncher } from '@quorate/qemu/launcher';
import { installedDiskIo } from '@quorate/qemu/testing/disk-io';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { TINY_GREETING, tinyGuestImage } from '@quorate/qemu/tiny-guest';
import { expect, onTestFinished } from 'vitest';
import type * as z from 'zod';
import type { AgentContext } from '../context';
import type { Forwarding } from '../networks/forward-ports';
import { createFileOperations } from '../pools/directory-operations';
import { combineActivation, combineFencing } from '../pools/drivers';
import type { VmDeps } from '../vms/deps';
import { startVmService, type VmService } from '../vms/service';
import { linkInMemory } from './link-in-memory';

const BASE = 'image-tiny@0123456789abcdef.raw';
export const { signal } = new AbortController();

/** Returns the PIDs of the QEMU processes whose PID file is under `dir`. */
export const findQemusUnder = (dir: string): number[] =>
  readdirSync('/proc')
    .filter((pid) => {
      try {
        const line = /^\d+$/.test(pid) ? readFileSync(`/proc/${pid}/cmdline`, 'utf8') : '';
        return line.includes(`\0-pidfile\0${dir}/`);
      } catch {
        return false;
      }
    })
    .map(Number);

/** Kills the QEMU processes whose PID file is under `dir`. */
export const killQemusUnder = (dir: string): void => {
  for (const pid of findQemusUnder(dir)) {
    try {
      process.kill(pid, 'SIGKILL');
    } catch {
      // The process has already exited.
    }
  }
};

/**
 * Starts a test node, which is removed when the test finishes. To expose path bugs, the node's directory contains a
 * comma and is longer than a Unix socket address allows. `reported` collects the statuses that the node reports to the
 * replica.
 *
 * @param etcdDir - Makes the node a replica. The node's files are then stored next to this directory.
 */
export const openTestNode = async (
  overrides: Partial<VmDeps> = {},
  startMoreServices?: (context: AgentContext, vms: VmService) => Promise<void>,
  etcdDir?: string,
) => {
  const root = mkdtempSync(join(etcdDir === undefined ? tmpdir() : dirname(etcdDir), 'quorate-vms-'));
  const dir = join(root, `a,b $c %d ${'deep'.repeat(25)}`);
  const getPath = ({ pool, name }: Volume): string => join(dir, pool.name, name);
  const reported: VmStatus[] = [];
  const announced = new Map<string, VmStatus>();
  /** A test replaces the function to play a cluster that makes VMs wait, or that does not respond. */
  const cluster: Reports['cluster'] = { getStartTurns: () => ({ isShuttingDown: false, waiting: [] }) };
  const connected = new Set<string>();
  const networks: VmDeps['networks'] = {
    connect: async ({ name }) => {
      connected.add(name);
      return { args: [] };
    },
    backend: 'overlay',
    describeNics: () => [],
    requireOverlays: async () => undefined,
    activate: async () => undefined,
    exportConnections: async () => [],
    importConnections: async () => undefined,
    release: async ({ name }) => void connected.delete(name),
    counters: async () => ({ receivedBytes: 1, sentBytes: 2 }),
  };
  const open = async () => {
    const link = linkInMemory({ dir, etcdDir });
    collectReports(link, { reported, announced, cluster });
    const vms = await startVmService(link.context, {
      qemu: installedQemu,
      getPath,
      createVolume: (volume, fill) => fill(getPath(volume)),
      replaceVolume: (volume, fill) =>
        fill(`${getPath(volume)}.new`).then(() => renameSync(`${getPath(volume)}.new`, getPath(volume))),
      removeVolume: async (volume) => rmSync(getPath(volume), { force: true }),
      withVolumeFile: (volume, use) => use(getPath(volume)),
      ...withPlainFiles(getPath),
      updateSeed: async () => undefined,
      readDiskIo: async () => installedDiskIo,
      networks,
      launcher: detachedLauncher(link.context.searchPath),
      ...overrides,
    });
    await startMoreServices?.(link.context, vms);
    return link;
  };
  let link = await open();
  onTestFinished(async () => {
    await link.close();
    killQemusUnder(root);
    rmSync(root, { recursive: true, force: true, maxRetries: 5 });
    // Many assertions, such as "no restart is needed", also hold for a VM whose QEMU has crashed.
    expect(JSON.stringify([reported, ...announced.values()])).not.toMatch(/terminated by SIG(ABRT|SEGV)/);
  });

  const call = <I extends z.ZodType, O extends z.ZodType>(
    definition: NodeCall<I, O>,
    input: z.input<I>,
    callSignal = signal,
  ) => link.links.call({ node: link.node, call: definition }, input, { signal: callSignal });
  const status = async ({ id }: { readonly id: string }) =>
    (await call(vmCalls.list, {})).vms.find((vm) => vm.id === id);

  /** Creates a VM's disk and spec, without defining the VM on the node. */
  const createVm = (specOverrides: Partial<VmSpec> = {}, pool = 'local') => {
    const spec = createSpec(specOverrides, pool);
    const disk = join(dir, pool, `${spec.id}.qcow2`);
    mkdirSync(join(dir, pool), { recursive: true });
    if (!existsSync(join(dir, pool, BASE))) writeFileSync(join(dir, pool, BASE), tinyGuestImage());
    execFileSync(installedQemu?.img ?? '', ['create', '-q', '-f', 'qcow2', '-F', 'raw', '-b', BASE, disk]);
    return { id: spec.id, fence: '1', spec, disk, dir: join(dir, 'vms', spec.id) };
  };
  const serial = async ({ id }: { readonly id: string }) =>
    attachConsole(await link.links.open({ node: link.node, stream: vmStreams.serial }, { id }, signal));

  return {
    ...{ dir, cluster, reported, announced, connected, call, status, createVm, serial },
    vnc: ({ id }: { readonly id: string }) =>
      link.links.open({ node: link.node, stream: vmStreams.vnc }, { id }, signal),
    /** Creates and starts a VM, and waits for the guest's greeting on the serial console. */
    boot: async (specOverrides: Partial<VmSpec> = {}, pool = 'local') => {
      const vm = createVm(specOverrides, pool);
      const { pid } = await call(vmCalls.start, vm);
      const terminal = await serial(vm);
      await terminal.waitFor(TINY_GREETING);
      return { ...vm, pid: pid ?? Number.NaN, terminal };
    },
    waitForState: (vm: { readonly id: string }, state: string) =>
      expect.poll(async () => (await status(vm))?.state).toBe(state),
    /** Stops the agent, runs `meanwhile`, and starts a new agent. */
    restart: async (meanwhile: () => unknown = () => undefined): Promise<void> => {
      await link.close();
      await meanwhile();
      link = await open();
    },
  };
};

/** Returns the drivers for a VM service whose volumes are the files at `getPath`, without a pool service. */
export const withPlainFiles = (getPath: VmDeps['getPath']): Pick<VmDeps, 'getDriver' | 'activation' | 'fencing'> => ({
  getDriver: (pool) => createFileOperations((name) => getPath({ pool, name, format: 'qcow2' })),
  activation: combineActivation({}),
  fencing: combineFencing({}),
});

/** Returns the network options of a node without a network service, whose VMs get user networking. */
export const withoutNetworkService = (forwarding: Forwarding) => ({
  config: { ...forwarding, network: NodeNetworkConfigSchema.parse({}) },
  location: { socketPath: null, commandPrefix: [] },
  listRunningVms: () => [],
});

/** Returns the spec of a tiny VM with one disk in a directory pool. */
export const createSpec = (specOverrides: Partial<VmSpec>, pool: string): VmSpec => {
  const id = randomUUID();
  const volume = { pool: { name: pool, type: 'dir', path: null }, name: `${id}.qcow2`, format: 'qcow2' } as const;
  const disks = [{ volume, sizeBytes: 2 ** 20, image: 'tiny' }];
  const rest = {
    project: 'default',
    iso: null,
    seed: null,
    nics: [],
    ha: false,
    startOrder: 100,
    snapshots: [],
    createdAt: '2026-01-01T00:00:00.000Z',
    createdBy: 'a test',
  };
  return { id, name: 'tiny', cpus: 1, memoryBytes: 16 * 2 ** 20, disks, ...rest, ...specOverrides };
};

/** Wraps a serial console stream. `type` sends keys and waits for the expected output. */
export const attachConsole = (stream: NodeJS.ReadWriteStream) => {
  let text = '';
  let from = 0;
  stream.on('error', () => undefined).on('data', (chunk: Buffer) => (text += chunk.toString()));
  /** Waits until `expected` appears after the output that was last matched. */
  const waitFor = async (expected: string): Promise<void> => {
    await expect.poll(() => text.slice(from), { timeout: 45_000, interval: 10 }).toContain(expected);
    from = text.indexOf(expected, from) + expected.length;
  };
  const type = async (keys: string, expected = ''): Promise<void> => {
    stream.write(keys);
    await waitFor(expected);
  };
  return { waitFor, type, text: () => text };
};

type Reports = {
  readonly reported: VmStatus[];
  readonly announced: Map<string, VmStatus>;
  readonly cluster: { getStartTurns: () => StartTurns };
};

/** Handles the node's reports as a replica does. `announced` receives each VM's status after an announcement, by ID. */
const collectReports = (
  { links, node }: ReturnType<typeof linkInMemory>,
  { reported, announced, cluster }: Reports,
): void => {
  links.handle(vmRequests.statusChanged, async ({ status }) => {
    reported.push(status);
    return {};
  });
  links.handle(vmRequests.startTurns, async () => cluster.getStartTurns());
  links.handle(vmRequests.changed, async ({ ids }, { signal: requestSignal }) => {
    const { vms } = await links.call({ node, call: vmCalls.list }, { ids }, { signal: requestSignal });
    for (const status of vms) announced.set(status.id, status);
    return {};
  });
};
