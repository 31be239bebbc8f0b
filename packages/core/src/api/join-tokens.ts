import { z } from 'zod';
import { DisplayNameSchema } from '../access/user-name';
import { DurationSchema } from '../config/duration';
import { PageInputSchema } from './access';
import { TotalSchema } from './search';

/** Shortest and longest life of a join token. */
export const JOIN_TOKEN_TTL_MS = { min: 60_000, default: 3_600_000, max: 86_400_000 } as const;
export const JOIN_TOKEN_MAX_USES = 32;

export const JoinTokenKindSchema = z.enum(['cluster', 'node']);

/** `POST /v1/nodes/join-tokens`. */
export const CreateJoinTokenInputSchema = z.object({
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
    .max(JOIN_TOKEN_MAX_USES)
    .optional()
    .describe('Number of hosts that can join with the token. Default: 1.'),
  standby: z
    .boolean()
    .optional()
    .describe(
      'Hosts that use this token join as standbys, which replicate all data but do not vote. Requires etcd 3.6 or later.',
    ),
});
export type CreateJoinTokenInput = z.output<typeof CreateJoinTokenInputSchema>;

export const JoinTokenUseSchema = z.object({
  joinId: z.string(),
  /** Name of the replica, or node, that used it. */
  memberName: z.string(),
  /** ISO 8601, UTC. */
  at: z.string(),
  /** Remote address. */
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
  /** Who joins with it gets no vote. */
  standby: z.boolean().optional(),
  uses: z.array(JoinTokenUseSchema),
});
export type JoinToken = z.infer<typeof JoinTokenSchema>;

/** The only answer that carries the plaintext: it is shown once. */
export const CreateJoinTokenOutputSchema = z.object({
  token: JoinTokenSchema,
  plaintext: z.string(),
  /** One string with token, addresses and CA pin, for `quorated join --invite`. */
  invitation: z.string(),
  caFingerprint: z.string(),
  replicaUrls: z.array(z.string()),
  /** Complete command for the new host. */
  joinCommand: z.string(),
  /** The same for a host without Quorate: it fetches the program from the replica that answers. Null: that one has no packages to hand on. */
  installCommand: z.string().nullable().default(null),
});
export type CreateJoinTokenOutput = z.infer<typeof CreateJoinTokenOutputSchema>;

/** `GET /v1/nodes/join-tokens`: newest first. */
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
