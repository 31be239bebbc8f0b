import { DutiesSchema } from '@quorate/core/cluster/duties';
import { JoinRecordSchema } from '@quorate/core/join/join-record';
import { RejoinRecordSchema } from '@quorate/core/join/rejoin';
import { SuspensionRecordSchema } from '@quorate/core/suspension/lineage';
import { createDecoder, type RecordDecoders } from '../../platform/store/record-decoders';
import { CorruptMemberRecordSchema } from './corruption/store';
import { ReplicaRecordSchema } from './definitions/replica';
import { JoinTokenRecordSchema } from './join/tokens-store';

/** The decoders of the records that the cluster module stores, by record kind. */
export const clusterRecords = {
  'suspension/state': createDecoder(SuspensionRecordSchema),
  replicas: createDecoder(ReplicaRecordSchema),
  duties: createDecoder(DutiesSchema),
  rejoins: createDecoder(RejoinRecordSchema),
  'join-tokens': createDecoder(JoinTokenRecordSchema),
  joins: createDecoder(JoinRecordSchema),
  'maintenance/corrupt': createDecoder(CorruptMemberRecordSchema),
} satisfies RecordDecoders;
