import type { RecordDecoders } from '../../platform/store/record-decoders';
import { projectDeletionCodec } from './deletions';

/** The decoders of the records that only the projects module reads, by record kind. */
export const projectsRecords = { 'compute/project-deletions': projectDeletionCodec.decode } satisfies RecordDecoders;
