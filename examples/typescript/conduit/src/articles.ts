import {
  accounts,
  type ArticleKey,
  type ArticleRequest,
  caller,
  Code,
  conduit,
  Failure,
  Filter,
  listings,
  type Post,
  type PostKey,
  posts,
  type Preview,
  replies,
  sleep,
  tags,
} from "../gen";
import { found, required } from "./errors";
import { me, profileOf } from "./profiles";
import { nextId } from "./sequences";

const PURGE_BATCH = 500;

export const findPost = ({ slug }: ArticleKey) => found("article", posts.bySlug.get(slug));

export function checkOwner({ author }: { author: string }): void {
  if (author !== me()) throw new Failure(Code.PermissionDenied, "only the author may do this");
}

export function previewOf({ id, author, slug, title, description, tagList, favoritesCount, createdAt, updatedAt }: Post): Preview {
  const favorited = listings.get(Filter.Favorited, caller().id, id) !== undefined;
  return { slug, title, description, tagList, favoritesCount, createdAt, updatedAt, favorited, author: profileOf(accounts.get(author)!) };
}

const respond = (post: Post, status = 200) => ({ article: { ...previewOf(post), body: post.body }, status });

function slugOf(title: string, id: number): string {
  const words = title.normalize("NFD").toLowerCase().replace(/\p{M}/gu, "").match(/[a-z0-9]+/g) ?? ["article"];
  return `${words.join("-").slice(0, 50)}-${id}`;
}

/** Moves a post from the lists of its tags to those of `names`. */
function retag(post: Post, names: string[]): Post {
  for (const name of post.tagList) {
    const tag = tags.get(name)!;
    listings.delete(Filter.Tag, name, post.id);
    if (--tag.uses > 0) tags.save(tag);
    else tags.delete(name);
  }
  const tagList = [...new Set(names.map((name) => required("tagList", name)))].sort();
  for (const name of tagList) {
    const tag = tags.getOrDefault(name);
    listings.insert({ filter: Filter.Tag, value: name, post: post.id });
    tags.save({ ...tag, uses: tag.uses + 1 });
  }
  return { ...post, tagList };
}

function edit(post: Post, { article }: ArticleRequest): Post {
  for (const field of ["title", "description", "body"] as const) post[field] = required(field, article?.[field] ?? post[field]);
  const edited = { ...post, slug: slugOf(post.title, post.id), updatedAt: new Date() };
  return posts.save(article?.tagList.length ? retag(edited, article.tagList) : edited);
}

export function createArticle(request: ArticleRequest) {
  const post = { ...posts.getOrDefault(nextId("post")), author: me(), createdAt: new Date() };
  listings.insert({ filter: Filter.Author, value: post.author, post: post.id });
  return respond(edit(post, request), 201);
}

export function getArticle(key: ArticleKey) {
  return respond(findPost(key));
}

export function updateArticle(request: ArticleRequest) {
  const post = findPost(request);
  checkOwner(post);
  return respond(edit(post, request));
}

export function deleteArticle(key: ArticleKey) {
  const post = findPost(key);
  checkOwner(post);
  retag(post, []);
  listings.delete(Filter.Author, post.author, post.id);
  posts.delete(post.id);
  conduit.purgeArticle.begin({ id: post.id });
  return { status: 204 };
}

export async function purgeArticle({ id: post }: PostKey): Promise<void> {
  while (listings.byPost({ post }).first() || replies.byKey({ post }).first()) {
    for (const { filter, value } of listings.byPost({ post }, { limit: PURGE_BATCH })) listings.delete(filter, value, post);
    for (const { id } of replies.byKey({ post }, { limit: PURGE_BATCH })) replies.delete(post, id);
    await sleep(0); // commits the batch
  }
}

export function favoriteArticle(key: ArticleKey) {
  const post = findPost(key);
  if (listings.get(Filter.Favorited, me(), post.id)) return respond(post);
  listings.insert({ filter: Filter.Favorited, value: me(), post: post.id });
  return respond(posts.save({ ...post, favoritesCount: post.favoritesCount + 1 }));
}

export function unfavoriteArticle(key: ArticleKey) {
  const post = findPost(key);
  if (!listings.delete(Filter.Favorited, me(), post.id)) return respond(post);
  return respond(posts.save({ ...post, favoritesCount: post.favoritesCount - 1 }));
}
