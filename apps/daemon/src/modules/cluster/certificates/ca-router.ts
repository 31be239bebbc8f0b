import {
  CaRotationOutputSchema,
  CaSuccessorInputSchema,
  CaSuccessorOutputSchema,
  StartCaRotationInputSchema,
  TrustedCasSchema,
} from '@quorate/core/api/ca-rotation';
import { ListCertificatesOutputSchema } from '@quorate/core/api/certificates';
import { t } from '../../../platform/rpc/init';
import { adminProcedure, changeOf, openProcedure, viewerProcedure } from '../../../platform/rpc/procedures';
import type { CertsRoom } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly ca: Pick<CertsRoom['ca'], 'abort' | 'resume' | 'rotation' | 'start' | 'successorOf' | 'trusted'>;
    readonly certificates: Pick<CertsRoom, 'list'>;
  }
}

// The procedures of replacing the CA.

const trusted = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/ca',
      status: 200,
      summary: 'Get the CA certificate that clients must trust (both certificates during a CA rotation)',
      tag: 'certificates',
    },
  })
  .output(TrustedCasSchema)
  .query(({ ctx, signal }) => ctx.services.ca.trusted(signal ?? ctx.closing));

/** Says of a CA that nobody shows any more what took its place: public things, for whoever could not even sign in. */
const successor = openProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/ca/successor',
      status: 200,
      summary: 'Check whether a pinned CA was rotated, and get the fingerprint of the current CA',
      tag: 'certificates',
    },
  })
  .input(CaSuccessorInputSchema)
  .output(CaSuccessorOutputSchema)
  .query(async ({ ctx, input }) => ({ successor: await ctx.services.ca.successorOf(input.of) }));

const rotation = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/ca/rotation',
      status: 200,
      summary: 'Get the progress of the CA rotation on each replica',
      tag: 'certificates',
    },
  })
  .output(CaRotationOutputSchema)
  .query(({ ctx, signal }) => ctx.services.ca.rotation(signal ?? ctx.closing));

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
  .output(CaRotationOutputSchema)
  .mutation(({ ctx, input, signal }) => ctx.services.ca.start(input, changeOf(ctx, signal)));

const resume = adminProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/ca/rotation/resume',
      status: 202,
      summary: 'Resume a paused CA rotation',
      tag: 'certificates',
    },
  })
  .output(CaRotationOutputSchema)
  .mutation(({ ctx, signal }) => ctx.services.ca.resume(changeOf(ctx, signal)));

const abort = adminProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/ca/rotation/abort',
      status: 202,
      summary: 'Abort a CA rotation before any certificate from the new CA is in use',
      tag: 'certificates',
    },
  })
  .output(CaRotationOutputSchema)
  .mutation(({ ctx, signal }) => ctx.services.ca.abort(changeOf(ctx, signal)));

export const caRouter = t.router({ trusted, successor, rotation, start, resume, abort });

const listCertificates = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/certificates',
      status: 200,
      summary: 'List the certificates of all replicas with their validity periods',
      tag: 'certificates',
    },
  })
  .output(ListCertificatesOutputSchema)
  .query(({ ctx, signal }) => ctx.services.certificates.list(signal ?? ctx.closing));

export const certificatesRouter = t.router({ list: listCertificates });
