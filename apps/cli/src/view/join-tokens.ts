// Formats join tokens for `quorate cluster join-token` and `quorate host add`.

import type { CreateJoinTokenOutput, JoinToken } from '@quorate/core/api/join-tokens';
import { formatTime } from '@quorate/core/text/format';
import { REUSED_NAME_NOTICE } from '@quorate/core/text/pool-access';
import { count, formatTimeUntil } from './format';
import { formatKeyValues, formatTable } from './table';

/** Formats a newly created join token and the command to run on the new host. The secret is shown only once. */
export const formatCreatedJoinToken = (created: CreateJoinTokenOutput, nowMs: number): string => {
  const { token } = created;
  const details = formatKeyValues([
    ['id', token.id],
    ['name', token.name],
    ['expires', `${formatTimeUntil(token.expiresAt, nowMs)} (${formatTime(token.expiresAt)})`],
    ['uses', count(token.maxUses, 'use')],
    ['cluster CA', created.caFingerprint],
    ['addresses', created.replicaUrls.join(', ')],
    ['token', created.plaintext],
    ['invitation', created.invitation],
  ]);
  const commands =
    created.installCommand === null
      ? `On the new host, run:\n\n  ${created.joinCommand}\n`
      : `On the new host, run:\n\n  ${created.installCommand}\n\nIf Quorate is already installed there, run this instead:\n\n  ${created.joinCommand}\n`;
  const notice = token.kind === 'node' ? `\n${REUSED_NAME_NOTICE}\n` : '';
  return `${details}${notice}\nThe token is shown only once. ${commands}`;
};

/** Formats a table of join tokens, followed by a table of their uses. */
export const formatJoinTokens = (tokens: readonly JoinToken[], nowMs: number): string => {
  if (tokens.length === 0) return 'No join tokens found. Create one with "quorate host add".\n';
  const list = formatTable<JoinToken>(
    [
      { title: 'ID', cell: (token) => token.id },
      { title: 'NAME', cell: (token) => token.name ?? '' },
      { title: 'KIND', cell: (token) => (token.kind === 'node' ? 'VMs only' : 'control plane') },
      { title: 'STATE', cell: (token) => token.state },
      { title: 'USES', cell: (token) => `${token.uses.length} of ${token.maxUses}`, align: 'right' },
      { title: 'EXPIRES', cell: (token) => formatTimeUntil(token.expiresAt, nowMs) },
      { title: 'CREATED', cell: (token) => formatTime(token.createdAt) },
      { title: 'CREATED BY', cell: (token) => token.createdBy },
    ],
    tokens,
  );
  const uses = tokens.flatMap((token) => token.uses.map((use) => ({ ...use, token: token.id })));
  if (uses.length === 0) return list;
  const usesTable = formatTable(
    [
      { title: 'TOKEN', cell: (use) => use.token },
      { title: 'USED BY', cell: (use) => use.memberName },
      { title: 'ADDRESS', cell: (use) => use.from },
      { title: 'TIME', cell: (use) => formatTime(use.at) },
      { title: 'JOIN ID', cell: (use) => use.joinId },
    ],
    uses,
  );
  return `${list}\n${usesTable}`;
};
