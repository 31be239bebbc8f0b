import { accessRecords } from '../modules/access/records';
import { backupRecords } from '../modules/backup/records';
import { clusterRecords } from '../modules/cluster/records';
import { computeRecords } from '../modules/compute/records';
import { dataRecords } from '../modules/data/records';
import { jobsRecords } from '../modules/jobs/records';
import { platformRecords } from '../platform/records';
import { createRecordCheck } from '../platform/store/record-decoders';

/** Checks a record of any module. */
export const formProblemOf = createRecordCheck({
  ...platformRecords,
  ...accessRecords,
  ...jobsRecords,
  ...clusterRecords,
  ...dataRecords,
  ...backupRecords,
  ...computeRecords,
});
