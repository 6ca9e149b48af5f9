// Lists of articles, newest first. Scans skip and count rows without reading them.
import { accounts, type ArticlesResponse, Filter, follows, listings, type ListRequest, posts, tags, type TagsResponse } from "../gen";
import { previewOf } from "./articles";
import { me } from "./profiles";

const POPULAR_TAGS = 50;

const pageOf = ({ offset, limit }: ListRequest) => ({ reverse: true, offset, limit: Math.min(limit || 20, 100) });

/** A deleted post stays among the favorites until it is purged. */
function respond(ids: Iterable<number>, articlesCount: number): ArticlesResponse {
  return { articles: [...ids].flatMap((id) => posts.get(id) ?? []).map(previewOf), articlesCount };
}

/** Returns the lists that the request's filters select, shortest first. */
function listsOf({ tag, author, favorited }: ListRequest) {
  const idOf = (username: string) => accounts.byUsername.get(username)?.id ?? "";
  return [
    ...(tag ? [{ filter: Filter.Tag, value: tag }] : []),
    ...(author ? [{ filter: Filter.Author, value: idOf(author) }] : []),
    ...(favorited ? [{ filter: Filter.Favorited, value: idOf(favorited) }] : []),
  ].sort((a, b) => listings.byKey(a).count() - listings.byKey(b).count());
}

export function listArticles(request: ListRequest): ArticlesResponse {
  const page = pageOf(request);
  const [list, ...others] = listsOf(request);
  if (!list) return { articles: posts.byKey({}, page).toArray().map(previewOf), articlesCount: posts.count() };
  if (others.length === 0) return respond(listings.byKey(list, page).map(({ post }) => post), listings.byKey(list).count());

  const ids = [];
  for (const { post } of listings.byKey(list, { reverse: true })) {
    if (others.every(({ filter, value }) => listings.get(filter, value, post))) ids.push(post);
  }
  return respond(ids.slice(page.offset, page.offset + page.limit), ids.length);
}

export function getFeed(request: ListRequest): ArticlesResponse {
  const { offset, limit } = pageOf(request);
  const ids = [];
  let count = 0;
  for (const { author } of follows.byKey({ follower: me() })) {
    const list = { filter: Filter.Author, value: author };
    for (const { post } of listings.byKey(list, { reverse: true, limit: offset + limit })) ids.push(post);
    count += listings.byKey(list).count();
  }
  return respond(Uint32Array.from(ids).sort().reverse().subarray(offset, offset + limit), count);
}

export function listTags(): TagsResponse {
  return { tags: tags.byUses({}, { reverse: true, limit: POPULAR_TAGS }).toArray().map(({ name }) => name) };
}
