import { AuditEntrySchema } from '@quorate/core/audit/entry';
import { EventSchema } from '@quorate/core/events/event';
import { createDecoder, type RecordDecoders } from './store/record-decoders';

/** The decoders of the records that the platform stores, by record kind. */
export const platformRecords = {
  events: createDecoder(EventSchema),
  audit: createDecoder(AuditEntrySchema),
  'data-audit': createDecoder(AuditEntrySchema),
  'denied-audit': createDecoder(AuditEntrySchema),
} satisfies RecordDecoders;
