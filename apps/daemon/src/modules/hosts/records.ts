import { createDecoder, type RecordDecoders } from '../../platform/store/record-decoders';
import { HostLockRecordSchema } from '../nodes/host-service/lock';
import { OperationRecordSchema } from '../nodes/host-service/operation';
import { HostRecordSchema } from '../nodes/host-service/reports';
import { StorageRecordSchema } from '../storage/replicated/store';
import { ReplacementRecordSchema } from './replacement/store';

/** The decoders of the records that the hosts module stores, by record kind. */
export const hostsRecords = {
  'hosts/lock': createDecoder(HostLockRecordSchema),
  'hosts/operation': createDecoder(OperationRecordSchema),
  'hosts/replacements': createDecoder(ReplacementRecordSchema),
  'hosts/reports': createDecoder(HostRecordSchema),
  'hosts/storage': createDecoder(StorageRecordSchema),
} satisfies RecordDecoders;
