/** A watch for loops that read the current state themselves and only need to know when to read it. */
import type { EtcdClient } from '@quorate/etcd/api';
import { isEtcdFailure } from '@quorate/etcd/errors';

/**
 * Yields whenever a key under the prefix may have changed, until the signal aborts. If a reconnect finds the watch's
 * position compacted, the watch yields once and continues from the current revision.
 *
 * @throws The other errors of `EtcdClient.watch`.
 */
export async function* watchForWakeUps(
  etcd: Pick<EtcdClient, 'watch'>,
  options: { readonly prefix: string; readonly signal: AbortSignal },
): AsyncGenerator<unknown> {
  for (;;) {
    try {
      return yield* etcd.watch(options);
    } catch (error) {
      if (!isEtcdFailure(error, 'compacted')) throw error;
      yield null;
    }
  }
}
