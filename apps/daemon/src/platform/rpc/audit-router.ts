// The API procedures that read and verify the audit log.

import { ListAuditInputSchema, ListAuditOutputSchema } from '@quorate/core/api/audit';
import { VerifyAuditOutputSchema } from '@quorate/core/audit/chain';
import type { AuditService } from '../audit/service';
import { t } from './init';
import { operatorProcedure } from './procedures';

declare module './services' {
  interface ApiServices {
    readonly audit: Pick<AuditService, 'export' | 'list' | 'verify'>;
  }
}

/** Each page searches at most 2,000 entries of each class, and reports how many it searched. */
const listAudit = operatorProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/audit',
      summary: 'List audit log entries, newest first',
      tag: 'audit',
    },
  })
  .input(ListAuditInputSchema.strict())
  .output(ListAuditOutputSchema)
  .query(({ ctx, input, signal }) => ctx.services.audit.list(input, signal ?? ctx.closing));

/** Verifies the hash chain of each class, and stops early if the client disconnects. */
const verifyAudit = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/audit/verify',
      summary: 'Verify the hash chain of the audit log',
      tag: 'audit',
    },
    record: 'never',
  })
  .output(VerifyAuditOutputSchema)
  .mutation(({ ctx, signal }) => ctx.services.audit.verify(signal ?? ctx.closing));

export const auditRouter = t.router({ list: listAudit, verify: verifyAudit });
