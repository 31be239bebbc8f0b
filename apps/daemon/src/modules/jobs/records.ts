import { createDecoder, type RecordDecoders } from '../../platform/store/record-decoders';
import { ScheduleRecordSchema } from './schedules/store';
import { logChunkCodec } from './store/log-plan';
import { checkPage } from './store/pages';
import {
  claimCodec,
  decodeFinishedJob,
  decodeJob,
  endsCodec,
  openCodec,
  queueCodec,
  workerCodec,
} from './store/records';

/** The decoders of the records that the jobs module stores, by record kind. */
export const jobsRecords = {
  schedules: createDecoder(ScheduleRecordSchema),
  'jobs/pages': checkPage,
  'jobs/completions': endsCodec.decode,
  'jobs/standalone': decodeJob,
  'jobs/waiting': decodeJob,
  'jobs/quarantined': decodeJob,
  'jobs/finished': decodeFinishedJob,
  'jobs/log': logChunkCodec.decode,
  'jobs/queues': queueCodec.decode,
  'jobs/workers': workerCodec.decode,
  'jobs/claimed': claimCodec.decode,
  'jobs/open': openCodec.decode,
} satisfies RecordDecoders;
