import { AuditEntrySchema } from '@quorate/core/api/audit';
import { EventSchema } from '@quorate/core/events/event';
import { decoderOf, type RecordDecoders } from './store/record-decoders';

/** The decoders of the records that the platform stores, by record kind. */
export const platformRecords = {
  events: decoderOf(EventSchema),
  audit: decoderOf(AuditEntrySchema),
} satisfies RecordDecoders;
