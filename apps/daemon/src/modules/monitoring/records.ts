import type { RecordDecoders } from '../../platform/store/record-decoders';
import { channelCodec } from './alerts/store';

/** The decoders of the records that the monitoring module stores, by record kind. */
export const monitoringRecords = {
  'alerts/channels': channelCodec.decode,
} satisfies RecordDecoders;
