// Defines the API procedures for the ACME certificate and the uploaded certificate.

import { AcmeStatusSchema, SetAcmeInputSchema } from '@quorate/core/api/acme';
import { CertificateUploadSchema, UploadedCertificateSchema } from '@quorate/core/api/certificates';
import { t } from '../../../platform/rpc/init';
import { adminProcedure, toMutationContext, viewerProcedure } from '../../../platform/rpc/procedures';
import type { AcmeService } from './service';
import type { UploadService } from './upload';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly acme: Omit<AcmeService, 'follow'>;
    readonly uploadedCertificate: UploadService;
  }
}

const rest = { path: '/v1/acme', tag: 'certificates' } as const;

export const acmeRouter = t.router({
  get: viewerProcedure
    .meta({ rest: { ...rest, method: 'GET', summary: 'Get the ACME settings, the certificate and the last failure' } })
    .output(AcmeStatusSchema)
    .query(({ ctx, signal }) => ctx.services.acme.get(signal ?? ctx.closing)),

  set: adminProcedure
    .meta({
      rest: { ...rest, method: 'PUT', summary: 'Replace the ACME settings, and order a certificate in the background' },
    })
    .input(SetAcmeInputSchema)
    .output(AcmeStatusSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.acme.set(input, toMutationContext(ctx, signal))),

  renew: adminProcedure
    .meta({
      rest: {
        ...rest,
        method: 'POST',
        path: '/v1/acme/renew',
        status: 202,
        summary: 'Order a new ACME certificate now',
      },
    })
    .output(AcmeStatusSchema)
    .mutation(({ ctx, signal }) => ctx.services.acme.renew(toMutationContext(ctx, signal))),

  delete: adminProcedure
    .meta({ rest: { ...rest, method: 'DELETE', summary: 'Delete the ACME settings, account key and certificate' } })
    .output(AcmeStatusSchema)
    .mutation(({ ctx, signal }) => ctx.services.acme.delete(toMutationContext(ctx, signal))),
});

const uploadRest = { ...rest, path: '/v1/certificates/uploaded' } as const;

export const uploadedCertificateRouter = t.router({
  get: viewerProcedure
    .meta({ rest: { ...uploadRest, method: 'GET', summary: 'Get the uploaded certificate' } })
    .output(UploadedCertificateSchema)
    .query(({ ctx, signal }) => ctx.services.uploadedCertificate.get(signal ?? ctx.closing)),

  set: adminProcedure
    .meta({
      rest: { ...uploadRest, method: 'PUT', summary: "Upload the dashboard's certificate", bodyLimitBytes: 2 ** 19 },
    })
    .input(CertificateUploadSchema)
    .output(UploadedCertificateSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.uploadedCertificate.set(input, toMutationContext(ctx, signal))),

  delete: adminProcedure
    .meta({ rest: { ...uploadRest, method: 'DELETE', summary: 'Delete the uploaded certificate and its key' } })
    .output(UploadedCertificateSchema)
    .mutation(({ ctx, signal }) => ctx.services.uploadedCertificate.delete(toMutationContext(ctx, signal))),
});
