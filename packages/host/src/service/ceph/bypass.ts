/** Applies a bypass to Ceph's OSDs, and measures the disk of an OSD. The replicas decide what is bypassed. */
import { isDeepStrictEqual } from 'node:util';
import { isAppError } from '@quorate/core/errors/app-error';
import { isBypassed } from '@quorate/core/storage/bypass';
import type { Bypass } from '@quorate/core/storage/ceph';
import * as z from 'zod';
import { run } from '../disks/programs';
import { type Command, parseOutput, runCommands } from './commands';
import { type CephRuntime, getOsdSocketPath } from './local';
import { BYPASS_KEY, readMaps } from './state';

type Osds = Awaited<ReturnType<typeof readMaps>>['osds'];

const PROBE_TIMEOUT_MS = 5_000;
const PROBE_BYTES = '4096';
const BenchSchema = z.object({ elapsed_sec: z.number() });

/** A destroyed OSD keeps the flag `noup` that its removal has set. */
const listCommands = (osds: Osds, bypass: Bypass | null, isOn: boolean): Command[] =>
  osds
    .filter((osd) => isBypassed(bypass, osd) && osd.hasStarted && !osd.isDestroyed)
    .flatMap(({ id }): Command[] => {
      if (bypass?.kind === 'link') return [{ prefix: 'osd primary-affinity', id, weight: isOn ? 0 : 1 }];
      const flag = { prefix: isOn ? 'osd set-group' : 'osd unset-group', flags: 'noup', who: [`osd.${id}`] };
      return isOn ? [flag, { prefix: 'osd down', ids: [`${id}`] }] : [flag];
    });

/**
 * Implements the change `setBypass`. The key is written before the OSDs change and removed afterward, so an interrupted
 * call leaves no setting that a later call would not undo. Throws the errors of `runCommands`.
 */
export const setBypass = async (
  runtime: CephRuntime,
  bypass: Bypass | null,
  canStop: (ids: readonly string[]) => Promise<boolean>,
): Promise<boolean> => {
  const { osds, bypass: previous } = await readMaps(runtime);
  const stopping = bypass?.kind === 'link' ? [] : osds.filter((osd) => osd.isUp && isBypassed(bypass, osd));
  const ids = stopping.map(({ id }) => `${id}`);
  if (!(await canStop(ids))) return false;
  if (!isDeepStrictEqual(previous, bypass)) await runCommands(runtime, ...listCommands(osds, previous, false));
  const record = { prefix: 'config-key set', key: BYPASS_KEY, val: JSON.stringify(bypass) };
  await runCommands(runtime, bypass === null ? { prefix: 'config-key rm', key: BYPASS_KEY } : record);
  await runCommands(runtime, ...listCommands(osds, bypass, true));
  return true;
};

/** Implements `probeOsd`. The admin socket also works for an OSD that is down, and does not depend on the network. */
export const probeOsd = async (runtime: CephRuntime, uuid: string): Promise<number | null> => {
  const args = ['--admin-daemon', getOsdSocketPath(runtime, uuid), 'bench', PROBE_BYTES, PROBE_BYTES];
  try {
    const output = await run('ceph', args, { timeoutMs: PROBE_TIMEOUT_MS });
    return parseOutput(BenchSchema, output).elapsed_sec * 1_000;
  } catch (error) {
    return isAppError(error, 'TIMEOUT') ? PROBE_TIMEOUT_MS : null;
  }
};
