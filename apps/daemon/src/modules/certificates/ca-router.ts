// Defines the API procedures for the cluster CA, its rotation and the certificate list.

import {
  CaSuccessorInputSchema,
  CaSuccessorOutputSchema,
  StartCaRotationInputSchema,
  TrustedCasSchema,
} from '@quorate/core/api/ca-rotation';
import { ListCertificatesOutputSchema } from '@quorate/core/api/certificates';
import { TaskSchema } from '@quorate/core/api/tasks';
import { t } from '../../platform/rpc/init';
import { adminProcedure, publicProcedure, toMutationContext, viewerProcedure } from '../../platform/rpc/procedures';
import type { CertificatesService } from './service';

declare module '../../platform/rpc/services' {
  interface ApiServices {
    readonly ca: Pick<CertificatesService['ca'], 'start' | 'findSuccessor' | 'trusted'>;
    readonly certificates: Pick<CertificatesService, 'list'>;
  }
}

const trusted = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/ca',
      summary: 'Get the CA certificate that clients must trust (both certificates during a CA rotation)',
      tag: 'certificates',
    },
  })
  .output(TrustedCasSchema)
  .query(({ ctx, signal }) => ctx.services.ca.trusted(signal ?? ctx.closing));

/** This procedure is public, because a client that pins a former CA cannot sign in. It returns only public data. */
const successor = publicProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/ca/successor',
      summary: 'Check whether a pinned CA was rotated, and get the fingerprint of the current CA',
      tag: 'certificates',
    },
  })
  .input(CaSuccessorInputSchema)
  .output(CaSuccessorOutputSchema)
  .query(async ({ ctx, input }) => ({ successor: await ctx.services.ca.findSuccessor(input.of) }));

const start = adminProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/ca/rotation',
      status: 202,
      summary: 'Start rotating the cluster CA without downtime',
      tag: 'certificates',
    },
  })
  .input(StartCaRotationInputSchema.strict())
  .output(TaskSchema)
  .mutation(({ ctx, input, signal }) => ctx.services.ca.start(input, toMutationContext(ctx, signal)));

export const caRouter = t.router({ trusted, successor, start });

const listCertificates = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/certificates',
      summary: 'List the certificates of all replicas with their validity periods',
      tag: 'certificates',
    },
  })
  .output(ListCertificatesOutputSchema)
  .query(({ ctx, signal }) => ctx.services.certificates.list(signal ?? ctx.closing));

export const certificatesRouter = t.router({ list: listCertificates });
