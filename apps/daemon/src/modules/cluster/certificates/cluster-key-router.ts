/** Defines the API procedures for rotating the cluster key. */
import { KeyRotationOutputSchema } from '@quorate/core/api/key-rotation';
import { t } from '../../../platform/rpc/init';
import { adminProcedure, toMutationContext, viewerProcedure } from '../../../platform/rpc/procedures';
import type { CertificatesService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly clusterKey: Pick<CertificatesService['clusterKey'], 'rotation' | 'start'>;
  }
}

const rotation = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/cluster-key/rotation',
      status: 200,
      summary: 'Get the progress of the cluster key rotation',
      tag: 'certificates',
    },
  })
  .output(KeyRotationOutputSchema)
  .query(({ ctx, signal }) => ctx.services.clusterKey.rotation(signal ?? ctx.closing));

const start = adminProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/cluster-key/rotation',
      status: 202,
      summary: 'Start rotating the cluster key, which encrypts stored secrets',
      tag: 'certificates',
    },
  })
  .output(KeyRotationOutputSchema)
  .mutation(({ ctx, signal }) => ctx.services.clusterKey.start(toMutationContext(ctx, signal)));

export const clusterKeyRouter = t.router({ rotation, start });
