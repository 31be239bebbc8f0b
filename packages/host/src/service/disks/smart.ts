/**
 * Reads the SMART data of disks with `smartctl --json`. Vendors reuse the numbers of attributes, so they are selected by
 * the names that smartctl's drive database gives them.
 */
import type { Smart } from '@quorate/core/hosts/disks';
import { tryParseJson } from '@quorate/core/text/json';
import { exec } from '@quorate/kit/exec';
import * as z from 'zod';
import type { BlockDisk } from './block-devices';
import { PROGRAM_ENV } from './programs';

const MAX_AGE_MS = 5 * 60_000;
const TIMEOUT_MS = 20_000;
/** smartctl has the same exit status, but names the mode SLEEP, for a disk that does not respond. */
const STANDBY_MESSAGE = 'Device is in STANDBY';
const SELF_TEST_FAILED_BIT = 0x80;
/** The warning comes before 100%, because many SATA disks stop counting at 99%. */
const WORN_PERCENT = 90;

/** These boot controllers present a RAID volume as a SATA or NVMe disk. */
const RAID_VOLUME = /BOSS|NS204i|\bVD\b|RAID/i;
const REALLOCATED = /^(Reallocated?_(Sector|Block|NAND_Blk)|Retired_Block|(New|Later|Grown)_Bad_Bl)/;
const UNREADABLE = /^((Current_)?Pending_Sector|Offline_(Uncorrectable|Scan_UNC)|Uncorrectable_Sector)/;
const MEDIA_ERRORS = /^(Reported_(Uncorrect|UE)|Uncorrectable_E|ECC_Uncorr|Lifetime_UECC|Uncor_Read_Error|Total_Unc_)/;
const LIFE_LEFT = /Life(time)?_(Left|Remain)|Remaining_Life/;
const LIFE_USED = /Life(time)?_Used/;
/** smartctl also gives these names to the attributes 177 and 233 of an SSD that it does not know. */
const GENERIC_WEAR = /^(Wear_Leveling_Count|Media_Wearout_Indicator)$/;
/** These families have the remaining life in the raw value. Their normalized value can be constant or count upward. */
const RAW_LIFE_FAMILY = /^(Phison|Silicon Motion|Apacer)/;

const AttributeSchema = z.object({
  id: z.number(),
  name: z.string(),
  /** The normalized value, which usually falls from 100. */
  value: z.number().optional(),
  when_failed: z.string().optional(),
  flags: z.object({ prefailure: z.boolean() }).optional(),
  raw: z.object({ value: z.number(), string: z.string().optional() }),
});
type Attribute = z.infer<typeof AttributeSchema>;
const StatisticSchema = z.object({ name: z.string(), value: z.number().optional() });
const OutputSchema = z
  .object({
    smartctl: z.object({ exit_status: z.number().optional() }),
    model_family: z.string(),
    model_name: z.string(),
    in_smartctl_database: z.boolean(),
    smart_status: z.object({ passed: z.boolean().optional() }),
    temperature: z.object({ current: z.number().optional() }),
    power_on_time: z.object({ hours: z.number().optional() }),
    ata_smart_attributes: z.object({ table: z.array(AttributeSchema).optional() }),
    ata_device_statistics: z
      .object({ pages: z.array(z.object({ table: z.array(StatisticSchema).optional() })) })
      .partial(),
    nvme_smart_health_information_log: z.object({ percentage_used: z.number(), media_errors: z.number() }).partial(),
    endurance_used: z.object({ current_percent: z.number().optional() }),
    scsi_transport_protocol: z.object({ name: z.string() }),
    scsi_grown_defect_list: z.number(),
    scsi_percentage_used_endurance_indicator: z.number(),
    scsi_error_counter_log: z.record(z.string(), z.object({ total_uncorrected_errors: z.number().optional() })),
  })
  .partial();
type Output = z.infer<typeof OutputSchema>;

export const UNKNOWN_SMART: Smart = {
  status: 'unknown',
  reasons: [],
  reallocatedSectors: null,
  wearPercent: null,
  temperatureCelsius: null,
  powerOnHours: null,
};

/** Evaluates the output of smartctl. Only a physical disk passes, and only with its own assessment. */
export const parseSmart = (json: unknown): Smart => {
  const output = OutputSchema.safeParse(json).data ?? {};
  const attributes = output.ata_smart_attributes?.table ?? [];
  const values = {
    reallocatedSectors: count(attributes, REALLOCATED) ?? output.scsi_grown_defect_list ?? null,
    wearPercent: findWear(output),
    // A device without a sensor reports 0.
    temperatureCelsius: output.temperature?.current || null,
    powerOnHours: output.power_on_time?.hours ?? null,
  };
  const failed = attributes.filter(({ name, when_failed }) => when_failed === 'now' && !/Temp/.test(name));
  const isPassed = output.smart_status?.passed;
  const reasons = [
    ...(isPassed === false ? ['the overall SMART assessment failed'] : []),
    ...failed.map(({ name }) => `${name.slice(0, 40)} has reached its failure threshold`),
    ...listWarnings(output, values.wearPercent),
  ].slice(0, 16);
  if (isPassed === false || failed.some(({ flags }) => flags?.prefailure))
    return { status: 'failing', reasons, ...values };
  if (reasons.length > 0) return { status: 'warning', reasons, ...values };
  return { status: isPassed && isPhysicalDisk(output) ? 'passed' : 'unknown', reasons, ...values };
};

/**
 * RAID controllers, USB bridges and storage servers claim that a volume is healthy without asking a disk. Some also
 * invent a temperature and error counters, so a SCSI device must have a SAS port.
 */
const isPhysicalDisk = (output: Output): boolean => {
  if (RAID_VOLUME.test(output.model_name ?? '')) return false;
  if (output.ata_smart_attributes?.table?.length || output.nvme_smart_health_information_log) return true;
  const counter = output.scsi_grown_defect_list ?? output.scsi_percentage_used_endurance_indicator;
  return counter !== undefined && /^SAS/.test(output.scsi_transport_protocol?.name ?? '');
};

/**
 * Returns a function that gets a disk's SMART data, and never throws. A disk that stops responding becomes unknown, but
 * keeps its problems, so that its alert does not end. The disk is read again if its last read is older than `maxAgeMs`.
 */
export const createSmartReader = (runProgram = exec) => {
  const cache = new Map<string, { readonly atMs: number; readonly smart: Promise<Smart> }>();
  const read = async (path: string, previous: Smart): Promise<Smart> => {
    const options = { env: PROGRAM_ENV, timeoutMs: TIMEOUT_MS };
    const result = await runProgram('smartctl', [...listOptions(path), path], options).catch(() => null);
    if (result?.stdout.includes(STANDBY_MESSAGE)) return previous;
    const smart = parseSmart(tryParseJson(result?.stdout ?? ''));
    return smart.status === 'unknown' && previous.reasons.length > 0 ? previous : smart;
  };
  return ({ id, kname }: Pick<BlockDisk, 'id' | 'kname'>, maxAgeMs = MAX_AGE_MS): Promise<Smart> => {
    const cached = cache.get(id);
    if (cached !== undefined && performance.now() - cached.atMs < maxAgeMs) return cached.smart;
    const smart = (cached?.smart ?? Promise.resolve(UNKNOWN_SMART)).then((previous) => read(kname, previous));
    cache.set(id, { atMs: performance.now(), smart });
    return smart;
  };
};

/** Some NVMe drives log an error whenever smartctl 7.4 asks one of their namespaces for the self-test log. */
const listOptions = (path: string): string[] => [
  ...['--json', '--nocheck=standby', '--info', '--health', '--attributes'],
  ...(path.startsWith('/dev/nvme') ? [] : ['--log=ssd', '--log=error', '--log=selftest']),
];

const max = (values: readonly (number | null | undefined)[]): number | null => {
  const known = values.filter((value) => typeof value === 'number');
  return known.length > 0 ? Math.max(...known) : null;
};

/** Some vendors store other values in the upper bytes of a counter. smartctl prints the count first if it knows them. */
const count = (attributes: readonly Attribute[], names: RegExp): number | null =>
  max(
    attributes
      .filter(({ name }) => names.test(name))
      .map(({ raw }) => Number(/^\d+\b/.exec(raw.string ?? '')?.[0] ?? raw.value) % 2 ** 16),
  );

const listWarnings = (output: Output, wearPercent: number | null): string[] => {
  const attributes = output.ata_smart_attributes?.table ?? [];
  const unreadable = count(attributes, UNREADABLE);
  const mediaErrors = max([
    count(attributes, MEDIA_ERRORS),
    output.nvme_smart_health_information_log?.media_errors,
    ...Object.values(output.scsi_error_counter_log ?? {}).map((counters) => counters.total_uncorrected_errors),
  ]);
  return [
    ...(unreadable ? [`unreadable sectors: ${unreadable}`] : []),
    ...(mediaErrors ? [`media errors: ${mediaErrors}`] : []),
    ...((output.smartctl?.exit_status ?? 0) & SELF_TEST_FAILED_BIT ? ['a self-test has failed'] : []),
    ...((wearPercent ?? 0) >= WORN_PERCENT ? [`${wearPercent}% of the rated write endurance is used`] : []),
  ];
};

/** Prefers the standard indicator of each protocol. Some SATA disks leave theirs at 0 and update only an attribute. */
const findWear = (output: Output): number | null => {
  const statistics = output.ata_device_statistics?.pages?.flatMap(({ table }) => table ?? []);
  const standard =
    output.nvme_smart_health_information_log?.percentage_used ??
    output.scsi_percentage_used_endurance_indicator ??
    statistics?.find(({ name }) => name === 'Percentage Used Endurance Indicator')?.value;
  const fromAttributes = (output.ata_smart_attributes?.table ?? []).map((attribute) => toWear(attribute, output));
  return standard || (max([standard, ...fromAttributes]) ?? output.endurance_used?.current_percent ?? null);
};

/** Returns the used percentage, or null if the attribute does not show it. */
const toWear = ({ id, name, value, flags, raw: { value: raw } }: Attribute, output: Output): number | null => {
  const fromNormalized = value !== undefined && value <= 100 ? 100 - value : null;
  if (LIFE_USED.test(name)) return raw <= 255 ? raw : null;
  if (LIFE_LEFT.test(name)) {
    const isRaw = RAW_LIFE_FAMILY.test(output.model_family ?? '') || ((value ?? 100) === 100 && raw > 1);
    return isRaw && raw <= 100 ? 100 - raw : fromNormalized;
  }
  // WD and SanDisk count upward. The two lowest bytes are the percentage and its hundredths. Older SanDisk disks use
  // another unit, and have only those bytes.
  const secondByte = Math.floor(raw / 256) % 256;
  if (name === 'Perc_Write/Erase_Count') return raw >= 2 ** 32 ? secondByte : null;
  if (!GENERIC_WEAR.test(name) || value === undefined) return null;
  if (id === 230) return raw >= 256 ? secondByte : value % 100;
  // An attribute that has another meaning stays at 0 or 100.
  const isConstant = value === 0 ? !flags?.prefailure : value === 100 && output.in_smartctl_database === false;
  return isConstant ? null : fromNormalized;
};
