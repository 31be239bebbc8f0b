/**
 * Pure functions on the list of a cluster's API endpoints and their last failures. One endpoint is current at a time,
 * and the others are candidates for a failover. `replica-selector.ts` holds the list.
 */
import { AppError } from '@quorate/core/errors/app-error';

export type Endpoint = {
  /**
   * A base URL such as "https://r1.example:8080", or an admin socket such as "unix:/run/quorate/admin.sock" if
   * `ports.fetch` supports that.
   */
  readonly url: string;
  /** The replica's name, or null until a response has provided it. */
  readonly name: string | null;
  /** True for a configured endpoint, which stays in the list even if the cluster does not list it. */
  readonly isSeed: boolean;
  /** The last failure since the endpoint's last response, or null if there is none. `atMs` is in Unix milliseconds. */
  readonly failure: { readonly atMs: number; readonly reason: string } | null;
};
export type EndpointList = { readonly endpoints: readonly Endpoint[]; readonly currentUrl: string };

/** A replica as listed in a session response or in the cluster status. */
export type KnownReplica = { readonly name: string; readonly publicUrl: string | null };

/**
 * Creates a list in which the first seed is the current endpoint.
 *
 * @param known - URLs from an earlier run, which are dropped when the cluster no longer lists them.
 * @throws AppError `INVALID_INPUT` if `seeds` is empty, or if a seed is neither an HTTP(S) URL nor an admin socket.
 */
export const createEndpointList = (seeds: readonly string[], known: readonly string[] = []): EndpointList => {
  const seedUrls = [...new Set(seeds.map(parseSeedUrl))];
  const [first] = seedUrls;
  if (first === undefined) throw new AppError('INVALID_INPUT', { message: 'no endpoint is configured for the client' });
  const others = [...new Set(known.flatMap((url) => normalizeEndpointUrl(url) ?? []))].filter(
    (url) => !seedUrls.includes(url),
  );
  const endpoints = [...seedUrls, ...others].map((url) => ({
    url,
    name: null,
    isSeed: seedUrls.includes(url),
    failure: null,
  }));
  return { endpoints, currentUrl: first };
};

export const currentEndpoint = ({ endpoints, currentUrl }: EndpointList): Endpoint =>
  endpoints.find((endpoint) => endpoint.url === currentUrl) ?? {
    url: currentUrl,
    name: null,
    isSeed: false,
    failure: null,
  };

/** Makes an endpoint that has responded the current one, and clears its failure. */
export const recordResponse = (list: EndpointList, url: string): EndpointList => ({
  endpoints: list.endpoints.map((endpoint) => (endpoint.url === url ? { ...endpoint, failure: null } : endpoint)),
  currentUrl: url,
});

/** Records an endpoint's failure. The current endpoint does not change. */
export const recordFailure = (
  list: EndpointList,
  url: string,
  failure: { readonly atMs: number; readonly reason: string },
): EndpointList => ({
  ...list,
  endpoints: list.endpoints.map((endpoint) => (endpoint.url === url ? { ...endpoint, failure } : endpoint)),
});

/**
 * Updates the list from the replicas that a response names. New replicas are added, and removed replicas are dropped
 * unless they are seeds or current. The responding replica keeps the URL at which it was reached, which can differ from
 * its advertised URL because of a proxy or a tunnel.
 */
export const mergeReplicas = (
  list: EndpointList,
  known: { readonly from: string; readonly self: string; readonly replicas: readonly KnownReplica[] },
): EndpointList => {
  const byUrl = new Map(
    known.replicas.flatMap(({ name, publicUrl }) => {
      const url = publicUrl === null || name === known.self ? null : normalizeEndpointUrl(publicUrl);
      return url === null ? [] : [[url, name] as const];
    }),
  );
  const retained = list.endpoints.filter(
    (endpoint) =>
      endpoint.isSeed || endpoint.url === list.currentUrl || byUrl.has(endpoint.url) || endpoint.url === known.from,
  );
  const named = retained.map((endpoint) => ({
    ...endpoint,
    name: endpoint.url === known.from ? known.self : (byUrl.get(endpoint.url) ?? endpoint.name),
  }));
  const added = [...byUrl]
    .filter(([url]) => !retained.some((endpoint) => endpoint.url === url))
    .map(([url, name]) => ({ url, name, isSeed: false, failure: null }));
  return { ...list, endpoints: [...named, ...added] };
};

/** Returns the failover candidates, best first: those without a failure, then those with the oldest failure. */
export const otherEndpoints = ({ endpoints, currentUrl }: EndpointList): readonly Endpoint[] =>
  endpoints
    .filter((endpoint) => endpoint.url !== currentUrl)
    .sort((a, b) => (a.failure?.atMs ?? 0) - (b.failure?.atMs ?? 0));

const parseSeedUrl = (text: string): string => {
  // Only the configuration may name a socket. A URL from the cluster never leads to one.
  const address = text.startsWith('unix:/') ? text : normalizeEndpointUrl(text);
  if (address === null)
    throw new AppError('INVALID_INPUT', {
      message: `invalid endpoint "${text}": expected http://host:port or https://host:port`,
    });
  return address;
};

/**
 * Normalizes an HTTP(S) URL to its scheme, host, non-default port and proxy path prefix. Returns null for any other
 * text.
 */
export const normalizeEndpointUrl = (text: string): string | null => {
  if (!URL.canParse(text)) return null;
  const { protocol, origin, pathname } = new URL(text);
  return protocol === 'http:' || protocol === 'https:' ? origin + pathname.replace(/\/+$/, '') : null;
};
