import type { RecordDecoders } from '../../platform/store/record-decoders';
import { fileCodec } from './files/store';
import { kvCodec } from './kv/store';

/** The decoders of the records that the data module stores, by record kind. */
export const dataRecords = {
  'files/names': fileCodec.decode,
  'kv/keys': kvCodec.decode,
} satisfies RecordDecoders;
