// The tRPC and REST routes for site recovery.

import { RestoreSiteInputSchema, SiteStatusSchema, SiteTaskSchema } from '@quorate/core/api/site';
import { type ProcedureMeta, type RestMeta, t } from '../../platform/rpc/init';
import { adminProcedure, operatorProcedure, toMutationContext } from '../../platform/rpc/procedures';
import type { SiteService } from './service';

declare module '../../platform/rpc/services' {
  interface ApiServices {
    readonly site: SiteService['api'];
  }
}

const route = (method: 'GET' | 'POST', path: RestMeta['path'], summary: string): ProcedureMeta => ({
  project: 'cluster-only',
  rest: { method, path, status: method === 'GET' ? 200 : 202, tag: 'backups', summary },
});

export const siteRouter = t.router({
  status: operatorProcedure
    .meta(route('GET', '/v1/site', 'List the files, images and VMs with their backups in the object store'))
    .output(SiteStatusSchema)
    .query(({ ctx, signal }) => ctx.services.site.status(signal ?? ctx.closing)),
  upload: operatorProcedure
    .meta(route('POST', '/v1/site/upload', 'Upload the files and images that the object store does not have yet'))
    .output(SiteTaskSchema)
    .mutation(({ ctx, signal }) => ctx.services.site.upload(toMutationContext(ctx, signal))),
  restore: adminProcedure
    .meta(route('POST', '/v1/site/restore', 'Restore all missing files, images and VMs from the object store'))
    .input(RestoreSiteInputSchema.strict())
    .output(SiteTaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.site.restore(input, toMutationContext(ctx, signal))),
});
