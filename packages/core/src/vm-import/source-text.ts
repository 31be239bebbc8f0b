/** Converts untrusted values of a source VM to the bounded values of `ExportedHardware`. All readers use it. */
import { SOURCE_LIST_LIMITS } from '../api/vm-import';
import { NicRequestSchema } from '../api/vm-spec';
import { AppError } from '../errors/app-error';
import { VmIdSchema } from '../vms/vm';

const MAX_DESCRIPTION_LENGTH = 1_024;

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
