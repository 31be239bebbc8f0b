/** Converts between the values of the cluster settings and the text of their inputs. */
import { getSizeUnit } from '@quorate/core/config/setting-labels';
import { sizeSchema, toBytes, toSize } from '@quorate/core/resources/size';
import * as z from 'zod';

/** Converts a value from the API to the text of its input. Sizes get an exact unit, such as "32GiB". */
export const toFieldText = (key: string, value: string | null): string =>
  getSizeUnit(key) !== null && Number(value) > 0 ? toSize(Number(value)) : (value ?? '');

/** Converts the text of an input to a value for the API. Returns null for an invalid size. */
export const fromFieldText = (key: string, text: string): string | null => {
  const unit = getSizeUnit(key);
  if (unit === null || text === '') return text;
  // A comma before three digits can also separate thousands, so it stays invalid.
  const decimal = text.replace(/,(?=\d{1,2}(?!\d))/, '.');
  const size = /^[0-9.]+$/.test(decimal) ? `${decimal}${unit}` : decimal;
  return sizeSchema(z.number()).safeParse(size).success ? String(toBytes(size)) : null;
};
