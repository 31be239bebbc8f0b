// API schemas for join tokens, which allow a host to join the cluster as a replica or as a node.

import * as z from 'zod';
import { DisplayNameSchema } from '../access/user-name';
import { DurationSchema } from '../text/duration';
import { PageInputSchema } from './access';
import { TotalSchema } from './search';

/** The minimum, default and maximum lifetime of a join token. */
export const JOIN_TOKEN_TTL_MS = { min: 60_000, default: 3_600_000, max: 86_400_000 } as const;
/** The maximum number of uses of a join token for replicas. */
export const JOIN_TOKEN_MAX_USES = 32;
/** The token's record lists every use, so the number is also limited for nodes. */
export const NODE_TOKEN_MAX_USES = 1_000;

export const JoinTokenKindSchema = z.enum(['cluster', 'node']);

const JoinTokenFieldsSchema = z.object({
  kind: JoinTokenKindSchema.describe(
    'Use `cluster` to add a replica, or `node` to add a node that runs VMs and stores no cluster state.',
  ),
  name: DisplayNameSchema.max(63).optional().describe('A note that describes the purpose of the token.'),
  ttl: DurationSchema.refine(
    (ms) => ms >= JOIN_TOKEN_TTL_MS.min && ms <= JOIN_TOKEN_TTL_MS.max,
    'must be between 1m and 24h',
  )
    .optional()
    .describe('Lifetime of the token, from "1m" to "24h". Default: "1h".'),
  maxUses: z
    .number()
    .int()
    .min(1)
    .max(NODE_TOKEN_MAX_USES)
    .optional()
    .describe(`Number of hosts that can join with the token, at most ${JOIN_TOKEN_MAX_USES} for replicas. Default: 1.`),
  standby: z
    .boolean()
    .optional()
    .describe(
      'Hosts that use this token join as standbys, which replicate all data but do not vote. Requires etcd 3.6 or later.',
    ),
  witness: z.boolean().optional().describe('Hosts that use the invitation vote, but never lead and run no VMs.'),
  vms: z.boolean().optional().describe('Set to false if hosts that use the invitation must not run VMs.'),
});

/** `POST /v1/nodes/join-tokens`: a request to create a join token. */
export const CreateJoinTokenInputSchema = JoinTokenFieldsSchema.refine(
  ({ kind, maxUses = 1 }) => kind === 'node' || maxUses <= JOIN_TOKEN_MAX_USES,
  {
    path: ['maxUses'],
    message: `must be at most ${JOIN_TOKEN_MAX_USES} for hosts of the control plane`,
  },
);
export type CreateJoinTokenInput = z.output<typeof CreateJoinTokenInputSchema>;

export const JoinTokenUseSchema = z.object({
  joinId: z.string(),
  /** The name of the replica or node that used the token. */
  memberName: z.string(),
  /** The time of the use, in ISO 8601 format (UTC). */
  at: z.string(),
  /** The address of the joining host. */
  from: z.string(),
});

export const JoinTokenSchema = z.object({
  id: z.string(),
  kind: JoinTokenKindSchema,
  name: z.string().nullable(),
  state: z.enum(['active', 'exhausted', 'expired', 'revoked']),
  createdAt: z.string(),
  createdBy: z.string(),
  expiresAt: z.string(),
  maxUses: z.number().int(),
  /** True if hosts that use this token join as non-voting standbys. */
  standby: z.boolean().optional(),
  /** The name of the dead host whose replacement the token admits. A host can use the token only with this name. */
  replaces: z.string().optional(),
  uses: z.array(JoinTokenUseSchema),
});
export type JoinToken = z.infer<typeof JoinTokenSchema>;

/** The only response that contains the plaintext token. */
export const CreateJoinTokenOutputSchema = z.object({
  token: JoinTokenSchema,
  plaintext: z.string(),
  /** The token, the replica addresses and the CA fingerprint in one string, for `quorated join --invite`. */
  invitation: z.string(),
  caFingerprint: z.string(),
  replicaUrls: z.array(z.string()),
  /** The complete command to run on the new host. */
  joinCommand: z.string(),
  /**
   * The command for a host that does not have Quorate yet. It downloads Quorate from the responding replica. Null if
   * that replica has no packages to serve.
   */
  installCommand: z.string().nullable().default(null),
});
export type CreateJoinTokenOutput = z.infer<typeof CreateJoinTokenOutputSchema>;

/** `GET /v1/nodes/join-tokens`: lists join tokens, newest first. */
export const ListJoinTokensInputSchema = PageInputSchema;
export const ListJoinTokensOutputSchema = z.object({
  tokens: z.array(JoinTokenSchema),
  nextCursor: z.string().nullable(),
  total: TotalSchema,
});
export type ListJoinTokensOutput = z.infer<typeof ListJoinTokensOutputSchema>;
export const RevokeJoinTokenInputSchema = z.object({
  id: z.string().min(1).max(64).describe('Token ID, as shown in the join token list.'),
});
export const RevokeJoinTokenOutputSchema = z.object({ token: JoinTokenSchema });
