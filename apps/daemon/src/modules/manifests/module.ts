/** The manifests module, which plans, applies and exports manifests. It stores nothing. See DESIGN.md. */
import { isAppError } from '@quorate/core/errors/app-error';
import type { ServiceContext } from '../../platform/context';
import type { VmsDeps } from '../compute/vms/state/deps';
import { applyRound } from './apply';
import { createCaller, type ManifestRequest } from './caller';
import { exportManifest } from './export';
import { planManifest } from './plan';
import { toPlannedResource } from './plan-resource';
import type { ManifestsService } from './router';

export const startManifestsModule = (context: ServiceContext, { queue }: Pick<VmsDeps, 'queue'>) => {
  const toContext = (request: ManifestRequest) => {
    const { actor, services, signal } = request;
    const findJob = (id: string) =>
      queue.jobs.show(id, signal).catch((error) => (isAppError(error, 'NOT_FOUND') ? null : Promise.reject(error)));
    return { ...context, actor, services, signal, findJob, caller: createCaller(request) };
  };
  const manifests: ManifestsService = {
    plan: async (input, request) => {
      const { items, problems } = await planManifest(toContext(request), input, request.projects);
      return { resources: items.map(toPlannedResource), problems };
    },
    apply: async (input, request) => applyRound(toContext(request), input, request.projects),
    export: (input, request) => exportManifest(toContext(request), input, request.projects),
  };
  return { services: { manifests } };
};
