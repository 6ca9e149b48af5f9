import { accounts, type Comment, type CommentKey, type CommentRequest, type CommentsRequest, replies, type Reply } from "../gen";
import { checkOwner, findPost } from "./articles";
import { found, required } from "./errors";
import { me, profileOf } from "./profiles";
import { nextId } from "./sequences";

const PAGE_SIZE = 100;

function commentOf({ id, author, body, createdAt }: Reply): Comment {
  return { id, body, createdAt, updatedAt: createdAt, author: profileOf(accounts.get(author)!) };
}

export function addComment(request: CommentRequest) {
  const post = findPost(request).id;
  const body = required("body", request.comment?.body);
  return { comment: commentOf(replies.insert({ post, id: nextId("reply"), author: me(), body, createdAt: new Date() })), status: 201 };
}

export function listComments(request: CommentsRequest) {
  const page = { reverse: true, offset: request.offset, limit: PAGE_SIZE };
  return { comments: replies.byKey({ post: findPost(request).id }, page).toArray().map(commentOf) };
}

export function deleteComment(key: CommentKey) {
  const reply = found("comment", replies.get(findPost(key).id, key.id));
  checkOwner(reply);
  replies.delete(reply.post, reply.id);
  return { status: 204 };
}
