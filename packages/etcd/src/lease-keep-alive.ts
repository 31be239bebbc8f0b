/**
 * Renews leases over reusable gRPC streams. A large cluster renews hundreds of leases per second, and opening a stream
 * costs more than a renewal.
 *
 * A stream carries one renewal at a time, because etcd processes the requests of a stream in order, and a slow renewal
 * must not delay others. A stream is closed after any failure, so a late response never answers a later request.
 */
import { setMaxListeners } from 'node:events';
import { AppError } from '@quorate/core/errors/app-error';
import { raceAbort } from '@quorate/kit/abort';
import type { EtcdClient } from './api';
import { writeCall } from './call';
import { cancelError, toEtcdError } from './errors';
import { Lease } from './gen/rpc_pb';
import { DEADLINE_EXCEEDED } from './grpc-transport';
import type { Transport } from './transport';

type RenewalStream = {
  /** Sends one request and returns the TTL in seconds. Rejects if the stream ends first. */
  readonly renew: (lease: bigint) => Promise<number>;
  readonly cancel: () => void;
};

const METHOD = Lease.method.leaseKeepAlive;
/** Longer than the intervals of the default leases, so that an idle replica keeps using one stream. */
const MAX_IDLE_MS = 30_000;

export const createLeaseKeepAlive = (transport: Pick<Transport, 'stream'>): EtcdClient['leaseKeepAliveOnce'] => {
  /** The idle streams with the timers that close them. The last one is reused first, so that surplus streams expire. */
  const idle: { readonly stream: RenewalStream; readonly timer: NodeJS.Timeout }[] = [];
  const remove = (stream: RenewalStream): void => {
    const index = idle.findIndex((entry) => entry.stream === stream);
    if (index >= 0) clearTimeout(idle.splice(index, 1)[0]?.timer);
    stream.cancel();
  };
  const acquire = (): RenewalStream => {
    const entry = idle.pop();
    clearTimeout(entry?.timer);
    return entry?.stream ?? openRenewalStream(transport, remove);
  };

  return async (lease, options) => {
    const { signal, timeoutMs, effect } = writeCall(options);
    if (signal?.aborted) throw cancelError(signal);
    // Many renewals can share one signal. Each renewal removes its listener, so Node's leak warning does not apply.
    if (signal !== undefined) setMaxListeners(0, signal);
    const stream = acquire();
    let isTimedOut = false;
    const deadline = setTimeout(() => {
      isTimedOut = true;
      stream.cancel();
    }, timeoutMs);
    try {
      const response = stream.renew(lease);
      const ttlSeconds = await (signal === undefined ? response : raceAbort(response, signal));
      if (!isTimedOut) idle.push({ stream, timer: setTimeout(remove, MAX_IDLE_MS, stream).unref() });
      return { ttlSeconds };
    } catch (error) {
      stream.cancel();
      if (signal?.aborted) throw cancelError(signal);
      throw isTimedOut ? toEtcdError({ ...DEADLINE_EXCEEDED, method: METHOD.name, effect }) : error;
    } finally {
      clearTimeout(deadline);
    }
  };
};

/** Opens a stream. A read is always pending, so `onEnded` is also called if the stream fails while it is idle. */
const openRenewalStream = (
  transport: Pick<Transport, 'stream'>,
  onEnded: (stream: RenewalStream) => void,
): RenewalStream => {
  const { send, messages, cancel } = transport.stream(METHOD, { ...writeCall(), timeoutMs: undefined });
  const responses = messages[Symbol.asyncIterator]();
  const readNext = (): Promise<number> => {
    const ttlSeconds = responses.next().then(({ done, value }) => {
      if (!done) return Number(value.TTL);
      throw new AppError('ETCD_UNAVAILABLE', {
        message: 'etcd closed the lease keep-alive stream without a response',
        data: { outcome: 'unknown' },
      });
    });
    ttlSeconds.catch(() => onEnded(stream));
    return ttlSeconds;
  };
  let nextResponse = readNext();
  const stream: RenewalStream = {
    cancel,
    renew: async (lease) => {
      send({ ID: lease });
      const ttlSeconds = await nextResponse;
      nextResponse = readNext();
      return ttlSeconds;
    },
  };
  return stream;
};
