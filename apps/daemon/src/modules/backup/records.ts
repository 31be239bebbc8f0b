import { BackupPolicyRowSchema, BackupStateSchema, CatalogueRecordSchema } from '@quorate/core/backup/catalogue';
import { decoderOf, type RecordDecoders } from '../../platform/store/record-decoders';
import { RestoredSchema } from './restore/store';
import { DeletionSchema } from './snapshots/store';

/** The decoders of the records that the backup module stores, by record kind. */
export const backupRecords = {
  restored: decoderOf(RestoredSchema),
  'backups/snapshots': decoderOf(CatalogueRecordSchema),
  'backups/policy': decoderOf(BackupPolicyRowSchema),
  'backups/deletions': decoderOf(DeletionSchema),
  'backups/states': decoderOf(BackupStateSchema),
} satisfies RecordDecoders;
