import { createDecoder, type RecordDecoders } from '../../platform/store/record-decoders';
import { HostLockRecordSchema } from './definitions/lock';
import { HostRecordSchema } from './definitions/reports';

/** The decoders of the records that the hosts module stores, by record kind. */
export const hostsRecords = {
  'hosts/lock': createDecoder(HostLockRecordSchema),
  'hosts/reports': createDecoder(HostRecordSchema),
} satisfies RecordDecoders;
