/** Reads the SMART data of disks with `smartctl --json`. See smartctl(8) for the attributes. */
import type { Smart } from '@quorate/core/hosts/disks';
import { exec } from '@quorate/kit/exec';
import * as z from 'zod';
import type { BlockDisk } from './block-devices';
import { PROGRAM_ENV } from './programs';

const MAX_AGE_MS = 5 * 60_000;
const TIMEOUT_MS = 20_000;
const ATA = { reallocated: 5, pending: 197, uncorrectable: 198 };

const AttributeSchema = z.object({
  id: z.number(),
  name: z.string(),
  when_failed: z.string().optional(),
  flags: z.object({ prefailure: z.boolean() }).optional(),
  raw: z.object({ value: z.number() }),
});
const OutputSchema = z
  .object({
    smart_status: z.object({ passed: z.boolean() }),
    temperature: z.object({ current: z.number().optional() }),
    power_on_time: z.object({ hours: z.number().optional() }),
    ata_smart_attributes: z.object({ table: z.array(AttributeSchema) }),
    nvme_smart_health_information_log: z.object({ percentage_used: z.number(), media_errors: z.number() }).partial(),
    endurance_used: z.object({ current_percent: z.number().optional() }),
    scsi_grown_defect_list: z.number(),
    scsi_percentage_used_endurance_indicator: z.number(),
  })
  .partial();

export const UNKNOWN_SMART: Smart = {
  status: 'unknown',
  reasons: [],
  reallocatedSectors: null,
  wearPercent: null,
  temperatureCelsius: null,
  powerOnHours: null,
};

/** Evaluates the output of smartctl. Returns null if the disk gave no assessment, as a sleeping or virtual disk does. */
export const parseSmart = (json: unknown): Smart | null => {
  const output = OutputSchema.safeParse(json).data;
  if (output?.smart_status === undefined) return null;
  const attributes = output.ata_smart_attributes?.table ?? [];
  const nvme = output.nvme_smart_health_information_log;
  // Some vendors store other values in the upper bytes of a counter.
  const count = (id: number): number | null => {
    const value = attributes.find((attribute) => attribute.id === id)?.raw.value;
    return value === undefined ? null : value % 2 ** 16;
  };
  const wearPercent =
    nvme?.percentage_used ??
    output.endurance_used?.current_percent ??
    output.scsi_percentage_used_endurance_indicator ??
    null;
  const failures = [
    ...(output.smart_status.passed ? [] : ['the overall SMART assessment failed']),
    ...attributes
      .filter((attribute) => attribute.when_failed === 'now' && attribute.flags?.prefailure)
      .map(({ name }) => `${name.slice(0, 40)} has reached its failure threshold`),
  ];
  const unreadable = Math.max(count(ATA.pending) ?? 0, count(ATA.uncorrectable) ?? 0);
  const warnings = [
    ...(unreadable > 0 ? [`unreadable sectors: ${unreadable}`] : []),
    ...(nvme?.media_errors ? [`media errors: ${nvme.media_errors}`] : []),
    ...((wearPercent ?? 0) >= 100 ? ['the rated write endurance is used up'] : []),
  ];
  const statusWithoutFailure = warnings.length > 0 ? 'warning' : 'passed';
  return {
    status: failures.length > 0 ? 'failing' : statusWithoutFailure,
    reasons: [...failures, ...warnings].slice(0, 16),
    reallocatedSectors: count(ATA.reallocated) ?? output.scsi_grown_defect_list ?? null,
    wearPercent,
    temperatureCelsius: output.temperature?.current ?? null,
    powerOnHours: output.power_on_time?.hours ?? null,
  };
};

/**
 * Returns a function that gets a disk's SMART data, and never throws. A disk that stops responding keeps its last
 * result, so that its alert does not end. The disk is read again if its last read is older than `maxAgeMs`.
 */
export const createSmartReader = () => {
  const cache = new Map<string, { readonly atMs: number; readonly smart: Promise<Smart> }>();
  return ({ id, kname }: BlockDisk, maxAgeMs = MAX_AGE_MS): Promise<Smart> => {
    const cached = cache.get(id);
    if (cached !== undefined && performance.now() - cached.atMs < maxAgeMs) return cached.smart;
    const smart = readSmart(kname).then((result) => result ?? cached?.smart ?? UNKNOWN_SMART);
    cache.set(id, { atMs: performance.now(), smart });
    return smart;
  };
};

/** The exit status is ignored, because smartctl also reports the disk's problems with it. */
const readSmart = (path: string): Promise<Smart | null> =>
  exec('smartctl', ['--json', '--nocheck=standby', '--info', '--health', '--attributes', path], {
    env: PROGRAM_ENV,
    timeoutMs: TIMEOUT_MS,
  })
    .then(({ stdout }) => parseSmart(JSON.parse(stdout)))
    .catch(() => null);
