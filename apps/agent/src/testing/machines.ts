/** A node with real QEMUs and the tiny guest, and nothing else. */
import { execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { NodeCall } from '@quorate/core/compute/link';
import type { VmSpec, VmStatus, Volume } from '@quorate/core/compute/vm';
import { vmAsks, vmCalls, vmStreams } from '@quorate/core/compute/vm-calls';
import { detachedLauncher } from '@quorate/qemu/launcher';
import { qemuHere } from '@quorate/qemu/testing/installed';
import { TINY_GREETING, tinyGuestImage } from '@quorate/qemu/tiny-guest';
import { expect, onTestFinished } from 'vitest';
import type { z } from 'zod';
import type { AgentHere } from '../here';
import type { MachineNeeds } from '../vms/needs';
import { type Machines, openMachines } from '../vms/open';
import { linkInMemory } from './link-in-memory';

const BASE = 'image-tiny@0123456789abcdef.raw';
export const { signal } = new AbortController();

/** The QEMUs whose command line names something below a directory. */
export const qemusBelow = (dir: string): number[] =>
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

/** Kills them. */
export const killQemusBelow = (dir: string): void => {
  for (const pid of qemusBelow(dir)) {
    try {
      process.kill(pid, 'SIGKILL');
    } catch {
      // It has just ended.
    }
  }
};

/** Its directory has a comma in its name, and is deeper than the address of a socket is long. All of it goes with the test. */
export const openTestNode = async (
  given: Partial<MachineNeeds> = {},
  openMore?: (here: AgentHere, machines: Machines) => Promise<void>,
) => {
  const root = mkdtempSync(join(tmpdir(), 'quorate-machines-'));
  const dir = join(root, `a,b $c %d ${'deep'.repeat(25)}`);
  const pathOf = ({ pool, name }: Volume): string => join(dir, pool.name, name);
  const told: VmStatus[] = [];
  const connected = new Set<string>();
  const networks: MachineNeeds['networks'] = {
    connect: async ({ name }) => {
      connected.add(name);
      return { args: [] };
    },
    release: ({ name }) => void connected.delete(name),
    counters: () => ({ receivedBytes: 1, sentBytes: 2 }),
  };
  const open = async () => {
    const link = linkInMemory({ dir });
    link.links.answer(vmAsks.happened, async ({ status }) => {
      told.push(status);
      return {};
    });
    const machines = await openMachines(link.here, {
      qemu: qemuHere,
      pathOf,
      makeVolume: (volume, fill) => fill(pathOf(volume)),
      removeVolume: async (volume) => rmSync(pathOf(volume)),
      updateSeed: async () => undefined,
      networks,
      launcher: detachedLauncher(link.here.searchPath),
      ...given,
    });
    await openMore?.(link.here, machines);
    return link;
  };
  let link = await open();
  onTestFinished(async () => {
    await link.close();
    killQemusBelow(root);
    rmSync(root, { recursive: true, force: true, maxRetries: 5 });
  });

  const call = <I extends z.ZodType, O extends z.ZodType>(what: NodeCall<I, O>, input: z.input<I>, at = signal) =>
    link.links.call({ node: link.node, call: what }, input, { signal: at });
  const status = async ({ id }: { readonly id: string }) =>
    (await call(vmCalls.list, {})).vms.find((one) => one.id === id);

  /** A machine whose disk is made, and that the node does not know yet. */
  const make = (change: Partial<VmSpec> = {}, pool = 'local') => {
    const spec = specOf(change, pool);
    const disk = join(dir, pool, `${spec.id}.qcow2`);
    mkdirSync(join(dir, pool), { recursive: true });
    if (!existsSync(join(dir, pool, BASE))) writeFileSync(join(dir, pool, BASE), tinyGuestImage());
    execFileSync(qemuHere?.img ?? '', ['create', '-q', '-f', 'qcow2', '-F', 'raw', '-b', BASE, disk]);
    return { id: spec.id, fence: '1', spec, disk, dir: join(dir, 'machines', spec.id) };
  };
  const serial = async ({ id }: { readonly id: string }) =>
    consoleOn(await link.links.open({ node: link.node, stream: vmStreams.serial }, { id }, signal));

  return {
    ...{ dir, told, connected, call, status, make, serial },
    screen: ({ id }: { readonly id: string }) =>
      link.links.open({ node: link.node, stream: vmStreams.screen }, { id }, signal),
    /** Made, started, and greeting on its console. */
    boot: async (change: Partial<VmSpec> = {}, pool = 'local') => {
      const vm = make(change, pool);
      const { pid } = await call(vmCalls.start, vm);
      const terminal = await serial(vm);
      await terminal.shows(TINY_GREETING);
      return { ...vm, pid: pid ?? Number.NaN, terminal };
    },
    becomes: (vm: { readonly id: string }, state: string) =>
      expect.poll(async () => (await status(vm))?.state).toBe(state),
    /** The agent ends, and another one begins. */
    restart: async (meanwhile: () => unknown = () => undefined): Promise<void> => {
      await link.close();
      await meanwhile();
      link = await open();
    },
  };
};

const specOf = (change: Partial<VmSpec>, pool: string): VmSpec => {
  const id = randomUUID();
  const volume = { pool: { name: pool, type: 'dir', path: null }, name: `${id}.qcow2`, format: 'qcow2' } as const;
  const disks = [{ volume, sizeBytes: 2 ** 20, image: 'tiny' }];
  const rest = {
    iso: null,
    seed: null,
    nics: [],
    ha: false,
    startOrder: 100,
    snapshots: [],
    createdAt: '2026-01-01T00:00:00.000Z',
    createdBy: 'a test',
  };
  return { id, name: 'tiny', cpus: 1, memoryBytes: 16 * 2 ** 20, disks, ...rest, ...change };
};

/** Somebody at a serial console. */
export const consoleOn = (stream: NodeJS.ReadWriteStream) => {
  let text = '';
  let from = 0;
  stream.on('error', () => undefined).on('data', (chunk: Buffer) => (text += chunk.toString()));
  /** Waits for words that come after those waited for before. */
  const shows = async (words: string): Promise<void> => {
    await expect.poll(() => text.slice(from), { timeout: 45_000, interval: 10 }).toContain(words);
    from = text.indexOf(words, from) + words.length;
  };
  const type = async (keys: string, answer = ''): Promise<void> => {
    stream.write(keys);
    await shows(answer);
  };
  return { shows, type, text: () => text };
};
