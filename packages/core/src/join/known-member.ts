import * as z from 'zod';
import { MemberRoleSchema } from '../cluster/member';

/** The stable fields of a member, without its live status. Replicas send this to learners and cache it on disk. */
export const KnownMemberSchema = z.object({
  id: z.string(),
  name: z.string(),
  peerUrls: z.array(z.string()),
  role: MemberRoleSchema,
  replicaUrl: z.string().nullable(),
  publicUrl: z.string().nullable(),
});
export type KnownMember = z.infer<typeof KnownMemberSchema>;
