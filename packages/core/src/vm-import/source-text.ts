/** Converts untrusted values of a source VM to the bounded values of `ExportedHardware`. All readers use it. */

import { type ExportedHardware, SOURCE_LIST_LIMITS } from '../api/vm-import';
import { NicRequestSchema } from '../api/vm-spec';
import { AppError } from '../errors/app-error';
import { TrunksSchema, VmIdSchema, WwnSchema } from '../vms/vm';

const MAX_DESCRIPTION_LENGTH = 1_024;
/** The highest start order. It is reserved for VMs that start after all VMs that have an order. */
export const LAST_START_ORDER = 1_000;
const MAX_START_DELAY_SECONDS = 600;
export const CLOCK_OFFSET_NOTE =
  'The time zone, offset or start date of the clock is not imported. The guest can start with a wrong time.';
const QEMU_ARGUMENT_NOTES: readonly (readonly [RegExp, string])[] = [
  [
    /block_size/,
    'The QEMU arguments that set a sector size are not imported. A disk with 4096-byte sectors looks empty until you edit it and give it the sector format 4kn. Do not format that disk.',
  ],
  [
    /\b(serial|wwn)=/,
    'The QEMU arguments that set a serial number or a WWN are not imported. The guest sees other values.',
  ],
  [/-rtc\b/, 'The QEMU arguments that set the clock are not imported. The guest can start with a wrong time.'],
];

/** Builds the `IMPORT_SOURCE_INVALID` error. Without a hint, the error has the default remedy of its code. */
export const invalidSourceError = (message: string, hint?: string): AppError =>
  new AppError('IMPORT_SOURCE_INVALID', { message, ...(hint === undefined ? {} : { hint }) });

/** Shortens text and removes its control and formatting characters, so that a message can contain the text. */
export const toSafeText = (text: string, maxLength = 100): string =>
  text
    .replace(/[\p{Cc}\p{Cf}\s]+/gu, ' ')
    .slice(0, maxLength)
    .replace(/\p{Cs}/gu, '');

/** Returns a list for `omitted` or `notes` without duplicates. If it is too long, its last entry counts the rest. */
export const toBoundedList = (entries: readonly (string | false)[]): string[] => {
  const { entries: limit, characters } = SOURCE_LIST_LIMITS;
  const list = [...new Set(entries.flatMap((entry) => (entry ? [toSafeText(entry, characters)] : [])))];
  return list.length <= limit ? list : [...list.slice(0, limit - 1), `and ${list.length - limit + 1} more`];
};

/** Returns a description that keeps its line breaks. `notes` gets a sentence if the text had to be shortened. */
export const toDescription = (text: string, notes: string[]): string => {
  const lines = text.trim().split('\n');
  const description = lines.map((line) => toSafeText(line, line.length).trimEnd()).join('\n');
  if (description.length > MAX_DESCRIPTION_LENGTH)
    notes.push(`The description is shortened to ${MAX_DESCRIPTION_LENGTH} characters.`);
  return description.slice(0, MAX_DESCRIPTION_LENGTH).replace(/\p{Cs}/gu, '');
};

/** Returns a MAC address in lowercase with colons, or null if a NIC cannot have this address. */
export const toMac = (text: string): string | null => {
  const digits = text.toLowerCase().replace(/[:-]/g, '');
  return NicRequestSchema.shape.mac.safeParse(digits.replace(/..(?!$)/g, '$&:')).data ?? null;
};

/** Returns a UUID in its canonical form, or null if the text is not a UUID. */
export const toUuid = (text: string): string | null => {
  const digits = text.toLowerCase().replace(/[\s{}-]/g, '');
  return VmIdSchema.safeParse(digits.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')).data ?? null;
};

/** Returns a WWN in its stored form, or undefined if the text is not a WWN. */
export const toWwn = (text: string): string | undefined =>
  WwnSchema.safeParse(text.toLowerCase().replace(/^0x/, '')).data;

/** Returns the trunk of these VLAN IDs and ranges, or undefined if the list is empty or not valid. */
export const toTrunks = (entries: readonly string[]): string | undefined =>
  entries.length === 0 ? undefined : TrunksSchema.safeParse(entries.join()).data;

/** Converts a start order and a delay in seconds. `notes` gets a sentence for each value that had to be lowered. */
export const toStartSettings = (
  { order, delay }: { readonly order: string | undefined; readonly delay: string | undefined },
  notes: string[],
): ExportedHardware['settings'] => {
  if (Number(order) >= LAST_START_ORDER)
    notes.push(`The start order ${order} becomes ${LAST_START_ORDER - 1}. VMs with the same order start together.`);
  if (Number(delay) > MAX_START_DELAY_SECONDS)
    notes.push(`The start delay of ${delay} seconds becomes ${MAX_START_DELAY_SECONDS}, so later VMs start earlier.`);
  return {
    ...(order !== undefined && { startOrder: Math.min(Number(order), LAST_START_ORDER - 1) }),
    ...(delay !== undefined && { startDelay: Math.min(Number(delay), MAX_START_DELAY_SECONDS) }),
  };
};

/** Returns the consequences of losing these QEMU arguments. The sentences contain none of their values. */
export const describeQemuArguments = (text: string): string[] =>
  QEMU_ARGUMENT_NOTES.flatMap(([pattern, note]) => (pattern.test(text) ? note : []));

/** Returns the note for a disk whose SCSI commands the source passes to a device of its host. */
export const describePassedThroughDisk = (name: string): string =>
  `The source does not state the sector size of the passed-through disk ${name}, so 512 bytes is a guess. If the disk looks empty, do not format it, but edit the disk and give it the sector format 4kn.`;

/**
 * Returns the serial number that QEMU gives an IDE or SATA disk without one. QEMU counts two drives for each channel or
 * port. The chipset's own controller comes first: IDE with two channels on i440FX, and SATA with six ports on q35.
 */
export const getAtaSerial = (driveIndex: number): string => `QM${String(driveIndex + 1).padStart(5, '0')}`;

/** Sorts NICs as the guest finds them, by `pciOrder`. The order stays unless every NIC has that number. */
export const sortNics = <Nic extends { readonly pciOrder: number }>(nics: readonly Nic[], notes: string[]): Nic[] => {
  const isKnown = nics.every(({ pciOrder }) => Number.isFinite(pciOrder));
  const sorted = nics.toSorted((a, b) => (isKnown ? a.pciOrder - b.pciOrder : 0));
  if (sorted.some((nic, index) => nic !== nics[index]))
    notes.push(
      'The NICs are in the order of their PCI addresses, as the guest finds them. The source lists them otherwise.',
    );
  return sorted;
};
