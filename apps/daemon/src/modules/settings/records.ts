import { SettingsRecordSchema } from '@quorate/core/config/cluster-settings';
import { createDecoder, type RecordDecoders } from '../../platform/store/record-decoders';

/** The decoders of the records that the settings module stores, by record kind. */
export const settingsRecords = {
  'settings/cluster': createDecoder(SettingsRecordSchema),
} satisfies RecordDecoders;
