// Combines the record decoders of all modules. Backup verification and the backup browser use them to validate records.

import { accessRecords } from '../modules/access/records';
import { certificatesRecords } from '../modules/certificates/records';
import { clusterRecords } from '../modules/cluster/records';
import { backupRecords } from '../modules/cluster-backups/records';
import { restoreRecords } from '../modules/cluster-restore/records';
import { dataRecords } from '../modules/data/records';
import { hostsRecords } from '../modules/hosts/records';
import { jobsRecords } from '../modules/jobs/records';
import { monitoringRecords } from '../modules/monitoring/records';
import { networksRecords } from '../modules/networks/records';
import { projectsRecords } from '../modules/projects/records';
import { resourcesRecords } from '../modules/resources/records';
import { settingsRecords } from '../modules/settings/records';
import { platformRecords } from '../platform/records';
import { createRecordCheck } from '../platform/store/record-decoders';

/**
 * Validates an etcd record of any module against the schema of its kind. Returns a description of the problem, or null
 * if the record is valid or its kind has no schema.
 */
export const validateRecord = createRecordCheck({
  ...platformRecords,
  ...accessRecords,
  ...jobsRecords,
  ...clusterRecords,
  ...settingsRecords,
  ...certificatesRecords,
  ...dataRecords,
  ...backupRecords,
  ...restoreRecords,
  ...resourcesRecords,
  ...projectsRecords,
  ...networksRecords,
  ...monitoringRecords,
  ...hostsRecords,
});
