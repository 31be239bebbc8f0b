import { AuditEntrySchema } from '@quorate/core/audit/entry';
import { EventSchema } from '@quorate/core/events/event';
import { OperationRecordSchema } from './operations/store';
import { createDecoder, type RecordDecoders } from './store/record-decoders';

/** The decoders of the records that the platform stores, by record kind. */
export const platformRecords = {
  events: createDecoder(EventSchema),
  'operations/open': createDecoder(OperationRecordSchema),
  'operations/ended': createDecoder(OperationRecordSchema),
  audit: createDecoder(AuditEntrySchema),
  'data-audit': createDecoder(AuditEntrySchema),
  'denied-audit': createDecoder(AuditEntrySchema),
} satisfies RecordDecoders;
