/** Sizes in the specs of resources, such as `512MiB`. A parsed size is in its canonical form, so equal sizes have equal text. */
import * as z from 'zod';

const UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
const SIZE = /^(\d{1,15}(?:\.\d{1,3})?) ?(?:B|([KMGTkmgt])(?:i[Bb]?)?)$/;
const MESSAGE = 'must be a size with a binary unit, such as 512MiB or 20GiB';

/** Converts a valid size to bytes. Null and undefined are returned unchanged. */
export const toBytes = <T extends string | null | undefined>(size: T): number | Exclude<T, string> => {
  if (typeof size !== 'string') return size as Exclude<T, string>;
  const [, amount, unit = 'B'] = SIZE.exec(size) ?? [];
  return Math.ceil(Number(amount) * 1024 ** 'BKMGT'.indexOf(unit.toUpperCase()));
};

/** Formats bytes with the largest unit that is exact. Null and undefined are returned unchanged. */
export const toSize = <T extends number | null | undefined>(bytes: T): string | Exclude<T, number> => {
  if (typeof bytes !== 'number') return bytes as Exclude<T, number>;
  const power = bytes === 0 ? 0 : UNITS.findLastIndex((_, index) => bytes % 1024 ** index === 0);
  return `${bytes / 1024 ** power}${UNITS[power]}`;
};

/** Returns the schema of a size whose number of bytes must match `bytesSchema`. */
export const sizeSchema = (bytesSchema: z.ZodType) =>
  z
    .string(MESSAGE)
    .regex(SIZE, { error: MESSAGE, abort: true })
    .superRefine((size, context) => {
      const [issue] = bytesSchema.safeParse(toBytes(size)).error?.issues ?? [];
      if (issue === undefined) return;
      const message = issue.code === 'too_big' ? `must be at most ${toSize(Number(issue.maximum))}` : issue.message;
      context.addIssue({ code: 'custom', message: message.replace(', specified in bytes', '') });
    })
    .overwrite((size) => toSize(toBytes(size)));
