import { createDecoder, type RecordDecoders } from '../../platform/store/record-decoders';
import { HostLockRecordSchema } from './definitions/lock';
import { HostRecordSchema } from './definitions/reports';
import { StorageRecordSchema } from './definitions/storage';
import { OperationRecordSchema } from './operations/store';
import { ReplacementRecordSchema } from './replacement/store';

/** The decoders of the records that the hosts module stores, by record kind. */
export const hostsRecords = {
  'hosts/lock': createDecoder(HostLockRecordSchema),
  'hosts/operation': createDecoder(OperationRecordSchema),
  'hosts/replacements': createDecoder(ReplacementRecordSchema),
  'hosts/reports': createDecoder(HostRecordSchema),
  'hosts/storage': createDecoder(StorageRecordSchema),
} satisfies RecordDecoders;
