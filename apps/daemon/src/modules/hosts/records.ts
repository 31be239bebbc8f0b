import { createDecoder, type RecordDecoders } from '../../platform/store/record-decoders';
import { HostLockRecordSchema } from './definitions/lock';
import { HostRecordSchema } from './definitions/reports';
import { OperationRecordSchema } from './operations/store';

/** The decoders of the records that the hosts module stores, by record kind. */
export const hostsRecords = {
  'hosts/lock': createDecoder(HostLockRecordSchema),
  'hosts/operation': createDecoder(OperationRecordSchema),
  'hosts/reports': createDecoder(HostRecordSchema),
} satisfies RecordDecoders;
