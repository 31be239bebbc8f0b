import { reviewCodec } from '../../platform/restore-hold';
import { createDecoder, type RecordDecoders } from '../../platform/store/record-decoders';
import { OutcomeRecordSchema } from './restore/store';
import { changeCodec, offerCodec } from './review/store';

/** The decoders of the records that the cluster restore module stores, by record kind. */
export const restoreRecords = {
  restored: createDecoder(OutcomeRecordSchema),
  'restore-review/state': reviewCodec.decode,
  'restore-review/changes': changeCodec.decode,
  'restore-review/offers': offerCodec.decode,
} satisfies RecordDecoders;
