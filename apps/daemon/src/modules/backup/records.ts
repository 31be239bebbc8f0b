import { BackupPolicyRecordSchema, BackupStateSchema, CatalogRecordSchema } from '@quorate/core/backup/catalog';
import { createDecoder, type RecordDecoders } from '../../platform/store/record-decoders';
import { OutcomeRecordSchema } from './restore/store';
import { DeletionSchema } from './snapshots/store';

/** The decoders of the records that the backup module stores, by record kind. */
export const backupRecords = {
  restored: createDecoder(OutcomeRecordSchema),
  'backups/snapshots': createDecoder(CatalogRecordSchema),
  'backups/policy': createDecoder(BackupPolicyRecordSchema),
  'backups/deletions': createDecoder(DeletionSchema),
  'backups/states': createDecoder(BackupStateSchema),
} satisfies RecordDecoders;
