import type { KeyValue } from '@quorate/etcd/api';
import { createDecoder, type RecordDecoders } from '../../platform/store/record-decoders';
import { ScheduleRecordSchema } from './schedules/store';
import { historyEntryCodec } from './store/history-store';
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
import { isWaitingPageKey, waitingPageCodec } from './store/waiting-pages';

/** The decoders of the records that the jobs module stores, by record kind. */
export const jobsRecords = {
  schedules: createDecoder(ScheduleRecordSchema),
  'jobs/pages': checkPage,
  'jobs/completions': endsCodec.decode,
  'jobs/standalone': decodeJob,
  'jobs/waiting': (kv: KeyValue) => (isWaitingPageKey(kv.key) ? waitingPageCodec.decode(kv) : decodeJob(kv)),
  'jobs/quarantined': decodeJob,
  'jobs/finished': decodeFinishedJob,
  'jobs/history': historyEntryCodec.decode,
  'jobs/log': logChunkCodec.decode,
  'jobs/queues': queueCodec.decode,
  'jobs/workers': workerCodec.decode,
  'jobs/claimed': claimCodec.decode,
  'jobs/open': openCodec.decode,
} satisfies RecordDecoders;
