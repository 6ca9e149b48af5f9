import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { decodeJwt } from "jose";
import { Code, start } from "../gen/testing";

const ADA = { email: "ada@example.com", username: "ada", password: "correct horse" };
const ARTICLE = { title: "Où sont les dragons?", description: "A survey", body: "Nowhere.", tagList: ["maps", "dragons", "maps"] };
const invalid = (field: string, problem: string) => ({ code: Code.InvalidArgument, body: { errors: { [field]: [problem] } } });

/** Starts with the users ada and bob, as ada. */
async function signedIn(t: TestContext) {
  const app = await start(t);
  await app.sandbox.seed({ accounts: ["ada", "bob"].map((name) => ({ id: `user:${name}`, username: name, email: `${name}@example.com` })) });
  await app.sandbox.actAs("user:ada");
  return app;
}

test("registers, logs in and updates a user", async (t) => {
  const { sessions, sandbox } = await start(t);
  const { user, status } = await sessions.register({ user: ADA });
  assert.deepEqual([status, user?.username, user?.bio], [201, "ada", undefined]);
  await assert.rejects(sessions.register({ user: { ...ADA, username: "other" } }), invalid("email", "has already been taken"));
  await assert.rejects(sessions.register({ user: { ...ADA, email: "other@example.com" } }), invalid("username", "has already been taken"));
  await assert.rejects(sessions.register({ user: { ...ADA, password: "short" } }), invalid("password", "must have at least 8 characters"));
  await assert.rejects(sessions.getUser(), { code: Code.Unauthenticated });

  await sandbox.actAs(`user:${decodeJwt(user!.token).sub}`);
  await sessions.updateUser({ user: { bio: "Counts things", password: "battery staple" } });
  await assert.rejects(sessions.login({ user: ADA }), { code: Code.Unauthenticated });
  assert.equal((await sessions.login({ user: { ...ADA, password: "battery staple" } })).user?.bio, "Counts things");
  assert.equal((await sessions.updateUser({ user: { bio: "" } })).user?.bio, undefined);
});

test("only the author changes an article", async (t) => {
  const { conduit, sandbox } = await signedIn(t);
  await assert.rejects(conduit.createArticle({ article: { ...ARTICLE, title: " " } }), invalid("title", "can't be blank"));
  const { article, status } = await conduit.createArticle({ article: ARTICLE });
  assert.deepEqual([status, article?.slug, article?.tagList], [201, "ou-sont-les-dragons-1", ["dragons", "maps"]]);
  const { slug } = (await conduit.updateArticle({ slug: article!.slug, article: { title: "Found", tagList: ["news"] } })).article!;
  assert.deepEqual([slug, await conduit.listTags()], ["found-1", { tags: ["news"] }]);
  await assert.rejects(conduit.getArticle({ slug: article!.slug }), { code: Code.NotFound });

  await sandbox.actAs("user:bob");
  await assert.rejects(conduit.updateArticle({ slug, article: { body: "Mine" } }), { code: Code.PermissionDenied });
  await assert.rejects(conduit.deleteArticle({ slug }), { code: Code.PermissionDenied });
});

test("filters, pages and the feed", async (t) => {
  const { conduit, sandbox } = await signedIn(t);
  for (const title of ["a", "b", "c"]) await conduit.createArticle({ article: { ...ARTICLE, title, tagList: title === "b" ? [] : ["x"] } });
  await sandbox.actAs("user:bob");
  await conduit.createArticle({ article: { ...ARTICLE, title: "d", tagList: ["x"] } });
  for (const slug of ["a-1", "a-1", "b-2"]) await conduit.favoriteArticle({ slug });
  await conduit.followUser({ username: "ada" });

  const summary = ({ articles, articlesCount }: Awaited<ReturnType<typeof conduit.getFeed>>) =>
    `${articles.map(({ title }) => title).join("")} of ${articlesCount}`;
  assert.equal(summary(await conduit.listArticles({ offset: 1, limit: 2 })), "cb of 4");
  assert.equal(summary(await conduit.listArticles({ tag: "x" })), "dca of 3");
  assert.equal(summary(await conduit.listArticles({ tag: "x", author: "ada", favorited: "bob" })), "a of 1");
  assert.equal(summary(await conduit.listArticles({ author: "nobody" })), " of 0");
  const feed = await conduit.getFeed({ offset: 2 });
  assert.deepEqual([summary(feed), feed.articles[0].favoritesCount, feed.articles[0].author?.following], ["a of 3", 1, true]);
});

test("deleting an article deletes its comments and favorites", async (t) => {
  const { conduit, sandbox } = await signedIn(t);
  const { slug } = (await conduit.createArticle({ article: ARTICLE })).article!;
  await sandbox.actAs("user:bob");
  await conduit.favoriteArticle({ slug });
  await assert.rejects(conduit.addComment({ slug, comment: {} }), invalid("body", "can't be blank"));
  const { comment, status } = await conduit.addComment({ slug, comment: { body: "Try the margins." } });
  assert.deepEqual([status, await conduit.listComments({ slug })], [201, { comments: [comment] }]);

  await sandbox.actAs("user:ada");
  await assert.rejects(conduit.deleteComment({ slug, id: comment!.id }), { code: Code.PermissionDenied });
  assert.equal((await conduit.deleteArticle({ slug })).status, 204);
  await sandbox.skip(1000);
  assert.deepEqual(await conduit.listArticles({ favorited: "bob" }), { articles: [], articlesCount: 0 });
});
