import type { Here } from '../../platform/context';
import { type AccessDeps, type AccessRoom, createAccessRoom } from './access';
import { createAccessStores } from './stores';

/** Creates the access module. Nothing in it needs etcd to answer yet; it follows the records from `start` on. */
export const openAccessModule = (
  here: Pick<
    Here,
    'clock' | 'clusterKey' | 'config' | 'etcd' | 'events' | 'logger' | 'observer' | 'paths' | 'proxySettings' | 'self'
  >,
  given: Pick<AccessDeps, 'accessTokenMs' | 'announceSetup' | 'dataSinceMs' | 'hasher'>,
): AccessRoom =>
  createAccessRoom({
    ...given,
    stores: createAccessStores(here.etcd),
    key: here.clusterKey,
    memberName: here.self().name,
    recordEvent: here.events.record,
    oidc: here.config.access.oidc,
    proxySettings: here.proxySettings,
    passkeyDomain: here.config.access.passkey_domain,
    clusterId: here.observer.feed.get().clusterId,
    clock: here.clock,
    logger: here.logger.child({ component: 'access' }),
    dataDir: here.paths.dataDir,
    replicas: () =>
      here.observer.feed
        .get()
        .members.flatMap(({ name, publicUrl, isSelf }) => (name === '' ? [] : [{ name, publicUrl, isSelf }])),
  });
