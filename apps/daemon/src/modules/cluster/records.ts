import { CaRotationSchema } from '@quorate/core/cluster/ca-rotation';
import { DutiesSchema } from '@quorate/core/cluster/duties';
import { KeyRotationSchema } from '@quorate/core/cluster/key-rotation';
import { GivenProgramSchema } from '@quorate/core/cluster/programs';
import { UpgradeSchema } from '@quorate/core/cluster/upgrade';
import { JoinRecordSchema } from '@quorate/core/join/join-record';
import { RejoinRowSchema } from '@quorate/core/join/rejoin';
import { OutwardRowSchema } from '@quorate/core/outward/lineage';
import { decoderOf, type RecordDecoders } from '../../platform/store/record-decoders';
import { channelCodec } from './alerts/store';
import { CaRowSchema } from './certificates/ca-store';
import { ClusterKeyRowSchema } from './certificates/cluster-key-store';
import { EndedSchema } from './certificates/ended-certificates-store';
import { RecoveryKitRowSchema } from './certificates/recovery-kit-store';
import { CorruptRowSchema } from './corruption/store';
import { JoinTokenRowSchema } from './join/tokens-store';
import { ReplicaRowSchema } from './membership/replicas-store';

/** The decoders of the records that the cluster module stores, by record kind. */
export const clusterRecords = {
  ca: decoderOf(CaRowSchema),
  'ca-rotation': decoderOf(CaRotationSchema),
  'cluster-key': decoderOf(ClusterKeyRowSchema),
  'cluster-key-rotation': decoderOf(KeyRotationSchema),
  'ended-certificates': decoderOf(EndedSchema),
  'recovery-kit': decoderOf(RecoveryKitRowSchema),
  upgrade: decoderOf(UpgradeSchema),
  'upgrade-program': decoderOf(GivenProgramSchema),
  'outward/state': decoderOf(OutwardRowSchema),
  replicas: decoderOf(ReplicaRowSchema),
  duties: decoderOf(DutiesSchema),
  rejoins: decoderOf(RejoinRowSchema),
  'join-tokens': decoderOf(JoinTokenRowSchema),
  joins: decoderOf(JoinRecordSchema),
  'maintenance/corrupt': decoderOf(CorruptRowSchema),
  'alerts/channels': channelCodec.decode,
} satisfies RecordDecoders;
