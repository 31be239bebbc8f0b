import type { ServiceContext } from '../../platform/context';
import { type AccessDeps, type AccessService, createAccessService } from './access';
import { createAccessStores } from './stores';

/**
 * Creates the access service from the replica's shared context. etcd does not need to be available until the service is
 * started.
 */
export const createAccessModule = (
  context: Pick<
    ServiceContext,
    'clock' | 'clusterKey' | 'config' | 'etcd' | 'events' | 'logger' | 'observer' | 'paths' | 'proxySettings' | 'self'
  >,
  options: Pick<AccessDeps, 'accessTokenMs' | 'announceSetup' | 'awaitsRestore' | 'dataSinceMs' | 'hasher'>,
): AccessService =>
  createAccessService({
    ...options,
    stores: createAccessStores(context.etcd),
    key: context.clusterKey,
    memberName: context.self().name,
    recordEvent: context.events.record,
    oidc: () => context.config.access.oidc,
    proxySettings: context.proxySettings,
    passkeyDomain: () => context.config.access.passkey_domain,
    clusterId: context.observer.feed.get().clusterId,
    clock: context.clock,
    logger: context.logger.child({ component: 'access' }),
    dataDir: context.paths.dataDir,
    replicas: () =>
      context.observer.feed
        .get()
        .members.flatMap(({ name, publicUrl, isSelf }) => (name === '' ? [] : [{ name, publicUrl, isSelf }])),
  });
