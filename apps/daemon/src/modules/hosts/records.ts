import { createDecoder, type RecordDecoders } from '../../platform/store/record-decoders';
import { HostRecordSchema } from '../nodes/host-service/reports';
import { StorageRecordSchema } from '../storage/replicated/store';
import { BmcRecordSchema } from './bmc/store';

/** The decoders of the records that the hosts module stores, by record kind. */
export const hostsRecords = {
  'hosts/bmcs': createDecoder(BmcRecordSchema),
  'hosts/reports': createDecoder(HostRecordSchema),
  'hosts/storage': createDecoder(StorageRecordSchema),
} satisfies RecordDecoders;
