import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Provider } from 'oidc-provider';

export type TokenAnswer = { id_token: string; access_token: string };
export type TestProvider = {
  readonly issuer: string;
  /** Every ID token that was given out. */
  readonly idTokens: string[];
  /** What the provider tells of a login; of others nothing but the subject. */
  readonly people: Map<string, Record<string, unknown>>;
  /** Changes what the token endpoint answers, to be a provider that errs. */
  tamper: ((answer: TokenAnswer) => Partial<TokenAnswer>) | null;
  /** Goes the whole way of a person in a browser, up to the address that the provider sends it back to. */
  readonly visit: (url: string, login: string) => Promise<string>;
  readonly stop: () => Promise<void>;
};

export const CLIENT = { client_id: 'quorate', client_secret: 'kept-between-cluster-and-provider' };
export const OTHER_CLIENT = { client_id: 'another', client_secret: 'kept-between-another-and-provider' };

/** A certified provider with two clients, on a free port unless one is named. */
export const startTestProvider = async ({
  host,
  port = 0,
  redirectUris,
  endsSessions = true,
}: {
  readonly host: string;
  readonly port?: number;
  readonly redirectUris: readonly string[];
  /** False: it has no address to sign out at. */
  readonly endsSessions?: boolean;
}): Promise<TestProvider> => {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(port, host, resolve));
  const issuer = `http://${host}:${(server.address() as AddressInfo).port}`;
  const people: TestProvider['people'] = new Map();
  const provider = new Provider(issuer, {
    clients: [CLIENT, OTHER_CLIENT].map((client) => ({ ...client, redirect_uris: redirectUris })),
    claims: { openid: ['sub'], email: ['email'], profile: ['name', 'preferred_username', 'groups'] },
    findAccount: async (_ctx: unknown, sub: string) => ({
      accountId: sub,
      claims: async () => ({ ...people.get(sub), sub }),
    }),
    features: { rpInitiatedLogout: { enabled: endsSessions } },
    pkce: { required: () => true },
    cookies: { keys: ['for these tests alone'] },
  });
  const self: TestProvider = {
    issuer,
    idTokens: [],
    people,
    tamper: null,
    visit: (url, login) => walk(url, login, redirectUris),
    stop: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
  provider.use(async (ctx, next) => {
    await next();
    const body = ctx.body as Partial<TokenAnswer> | undefined;
    if (ctx.oidc?.route !== 'token' || typeof body?.id_token !== 'string') return;
    self.idTokens.push(body.id_token);
    if (self.tamper) ctx.body = { ...body, ...self.tamper(body as TokenAnswer) };
  });
  server.on('request', provider.callback());
  return self;
};

/** Follows redirects with cookies, and sends the two forms of the provider's own pages: sign in, then consent. */
const walk = async (start: string, login: string, ends: readonly string[]): Promise<string> => {
  const cookies = new Map<string, string>();
  let url = start;
  let form: URLSearchParams | null = null;
  for (let step = 0; step < 20; step += 1) {
    const cookie = [...cookies].map(([name, value]) => `${name}=${value}`).join('; ');
    const answer: Response = await fetch(url, {
      method: form ? 'POST' : 'GET',
      body: form,
      headers: { cookie },
      redirect: 'manual',
    });
    for (const line of answer.headers.getSetCookie()) {
      const [, name = '', value = ''] = /^([^=]+)=([^;]*)/.exec(line) ?? [];
      cookies.set(name, value);
    }
    const location = answer.headers.get('location');
    form = null;
    if (location !== null) {
      url = new URL(location, url).href;
      if (ends.some((end) => url.startsWith(end))) return url;
      continue;
    }
    const page = await answer.text();
    const action = /<form[^>]* action="([^"]+)"/.exec(page)?.[1];
    const prompt = /name="prompt" value="(\w+)"/.exec(page)?.[1];
    if (action === undefined || prompt === undefined)
      throw new Error(`the provider answered ${answer.status}: ${page.slice(0, 500)}`);
    url = new URL(action, url).href;
    form = new URLSearchParams(prompt === 'login' ? { prompt, login, password: 'anything' } : { prompt });
  }
  throw new Error('the provider never sent the browser back');
};
