import type { RecordDecoders } from '../../platform/store/record-decoders';
import { vnisCodec } from './assignments';

/** The decoders of the records that only the networks module reads, by record kind. */
export const networksRecords = { 'compute/vnis': vnisCodec.decode } satisfies RecordDecoders;
