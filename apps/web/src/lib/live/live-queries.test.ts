import type { LiveQuery } from '@quorate/client/quorate-client';
import { AppError } from '@quorate/core/errors/app-error';
import { focusManager, InfiniteQueryObserver, QueryClient, QueryObserver } from '@tanstack/react-query';
import { expect, it, onTestFinished, vi } from 'vitest';
import { LIVE } from '../query-options';
import { followLiveQueries } from './live-queries';

const setUp = () => {
  const queryClient = new QueryClient({ defaultOptions: { queries: { retry: false } } });
  const streams: LiveQuery[] = [];
  const stop = followLiveQueries(queryClient, (query) => new Promise(() => streams.push(query)));
  onTestFinished(stop);
  return { queryClient, streams, listOpen: () => streams.filter(({ signal }) => !signal.aborted) };
};

const showVm = async () => {
  const context = setUp();
  const queryFn = vi.fn(async () => 'requested');
  const queryKey = [['vms', 'get'], { input: { name: 'web' }, type: 'query' }];
  const observer = new QueryObserver(context.queryClient, { queryKey, queryFn, ...LIVE });
  const hide = observer.subscribe(() => undefined);
  await expect.poll(context.listOpen).toMatchObject([{ path: 'vms.get', input: { name: 'web' } }]);
  return { ...context, queryFn, observer, hide };
};

it('stores results without a request, until the query is no longer displayed', async () => {
  const { streams, listOpen, queryFn, observer, hide } = await showVm();
  streams[0]?.onResult({ data: 'pushed' });
  expect(observer.getCurrentResult().data).toBe('pushed');
  expect(queryFn).toHaveBeenCalledOnce();
  expect(streams).toHaveLength(1);
  hide();
  expect(listOpen()).toEqual([]);
});

it('ignores a result that was read before the last request', async () => {
  const { streams, listOpen, observer } = await showVm();
  await observer.refetch();
  streams[0]?.onResult({ data: 'older' });
  expect(observer.getCurrentResult().data).toBe('requested');
  expect(listOpen()).toEqual([streams[1]]);
});

it('requests the details of an error once, and recovers with the next result', async () => {
  const { listOpen, queryFn, observer } = await showVm();
  queryFn.mockRejectedValue(new AppError('NO_QUORUM', { message: 'no quorum' }));
  listOpen()[0]?.onResult({ errorCode: 'NO_QUORUM' });
  await expect.poll(() => observer.getCurrentResult().isError).toBe(true);
  listOpen()[0]?.onResult({ errorCode: 'NO_QUORUM' });
  expect(queryFn).toHaveBeenCalledTimes(2);
  listOpen()[0]?.onResult({ data: 'back' });
  expect(observer.getCurrentResult()).toMatchObject({ data: 'back', error: null });
});

it('follows nothing in a hidden tab', async () => {
  const { listOpen } = await showVm();
  onTestFinished(() => focusManager.setFocused(undefined));
  focusManager.setFocused(false);
  expect(listOpen()).toEqual([]);
  focusManager.setFocused(true);
  expect(listOpen()).toHaveLength(1);
});

it('replaces the only page of a list, and requests a list of several pages again', async () => {
  const { queryClient, listOpen } = setUp();
  const observer = new InfiniteQueryObserver(queryClient, {
    queryKey: [['jobs', 'list'], { input: {}, type: 'infinite' }],
    queryFn: async ({ pageParam }) => `page ${pageParam}`,
    initialPageParam: 0,
    getNextPageParam: (_page, pages) => pages.length,
    ...LIVE,
  });
  observer.subscribe(() => undefined);
  const getPages = () => observer.getCurrentResult().data?.pages;
  await expect.poll(listOpen).toHaveLength(1);
  listOpen()[0]?.onResult({ data: 'pushed' });
  expect(getPages()).toEqual(['pushed']);
  await observer.fetchNextPage();
  listOpen()[0]?.onResult({ data: 'pushed again' });
  await expect.poll(getPages).toEqual(['page 0', 'page 1']);
});
